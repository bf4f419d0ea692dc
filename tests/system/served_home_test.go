package system

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	nbdclient "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// guestSignal returns a command with which a guest waits until release is called.
func guestSignal(t *testing.T) (command string, release func()) {
	l := listen(t)
	t.Cleanup(func() { _ = l.Close() })
	var released atomic.Bool
	go answerDone(l, &released)
	command = fmt.Sprintf(`until [ "$(nc 10.0.2.2 %s </dev/null)" = done ]; do sleep 1; done`, portOf(t, l.Addr().String()))
	return command, func() { released.Store(true) }
}

// awaitFailbackRun waits until the only failback of a node meets a condition.
func awaitFailbackRun(t *testing.T, node *harness.Daemon, state string, reached func(api.FailbackRun) bool) {
	t.Helper()
	testenv.Eventually(t, "the failback "+state, func() error {
		list, err := client.Do(t.Context(), node.Client, calls.ListFailbackRuns, calls.None{})
		if err == nil && (len(list.Items) != 1 || !reached(list.Items[0])) {
			err = fmt.Errorf("%+v", list.Items)
		}
		return err
	})
	testenv.Progress(t, "the failback %s", state)
}

// authorizeFailback runs the command at the home gateway, and interrupts it once the failback of
// volume v is under way.
func authorizeFailback(t *testing.T, node *harness.Daemon, data string) {
	t.Helper()
	ctx, interrupt := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer interrupt()

	running.Go(func() {
		t.Log(testenv.Poll(ctx, func() error {
			_, err := harness.Run(ctx, weirBinary, "failback", "v", "--yes", "--data", data)
			return err
		}))
	})

	awaitFailbackRun(t, node, "is authorized", func(r api.FailbackRun) bool { return r.Stage != api.StageWaiting })
}

func hasStage(stage string) func(api.FailbackRun) bool {
	return func(r api.FailbackRun) bool { return r.Stage == stage }
}

// A Linux host keeps ext4 mounted while its gateway is lost and the standby site adds a file. The
// failback's confirmation lists that host while it is disconnected, and the failback waits for it
// after it has logged in again by itself. Once it has unmounted, it gets an intact file system with
// the new file.
//
//weir:full-only
func TestFailbackWaitsForAMountedHost(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "iscsid", "busybox", "debugfs", "nbdcopy")
	const initiator = "iqn.2026-11.example:kvm1"
	ctx, cancel := context.WithCancel(testContext(t, 15*time.Minute))
	defer cancel()

	addr := testenv.Address(t)
	portal := []string{"--iscsi", addr, "--iscsi-portals", "10.0.2.2:" + portOf(t, addr)}
	image := imageOf(t, ctx, guest.Default)
	s := startSite(t, ctx, portal...)
	standby := s.startGateway(t, ctx, "gw2")
	weir(t, ctx, s.gateway, "volume", "create", "v", "32M")
	awaitSuccess(t, s.gateway, "disk", "add", "v", "raw", filepath.Join(s.dir, "v.img"))

	awaitUnmount, unmount := guestSignal(t)
	awaitReturn, returned := guestSignal(t)
	attach := func() string {
		return strings.Join(recipe(t, s.gateway, "v", "Linux over iSCSI"), "\n") + "\nuntil [ -b /dev/sd? ]; do sleep 0.2; done"
	}

	// The target's name gets a new generation, so the guest fetches the steps after the failback.
	steps := listen(t)
	defer steps.Close()
	attachAgain := fmt.Sprintf(`eval "$(nc 10.0.2.2 %s </dev/null)"`, portOf(t, steps.Addr().String()))
	detach := strings.Join(wholeRecipe(t, s.gateway, "v", "Linux over iSCSI").Detach, "\n")
	script := strings.Join([]string{
		"echo InitiatorName=" + initiator + " >/etc/iscsi/initiatorname.iscsi; iscsid; mkdir /data", attach(),
		"/usr/sbin/mke2fs -q -t ext4 -E lazy_itable_init=0 /dev/sd?; mount -t ext4 /dev/sd? /data; echo one >/data/before; sync; echo '#'",
		awaitUnmount, "umount /data", detach, awaitReturn, attachAgain,
		"mount -t ext4 /dev/sd? /data; echo three >/data/after; umount /data; e2fsck -fn /dev/sd?",
		"mount -t ext4 /dev/sd? /data; echo $(cat /data/before /data/away /data/after)",
	}, "\n")

	var mounted roundCounter
	var said string
	result := make(chan error, 1)
	go func() {
		var err error
		said, err = image.Run(ctx, guest.Config{Script: script, Output: &mounted})
		result <- err
	}()

	awaitGuest(t, "has mounted the volume", func() bool { return mounted.Load() > 0 || len(result) > 0 })
	weir(t, ctx, s.gateway, "wait", "v")

	kill := func() {
		if err := s.gateway.Kill(); err != nil {
			t.Fatal(err)
		}
	}

	kill()

	weir(t, ctx, s.provider, "failover", "v", "--serve", "--gateway", "gw2", "--force")
	run(t, ctx, "env", "-C", t.TempDir(), "sh", "-ec", `nbdcopy "$0" fs; e2fsck -fy fs || [ $? = 1 ]
		echo two >away; debugfs -w -R "write away away" fs; nbdcopy --flush fs "$0"`, nbdURI(standby, "v"))

	s.gateway = s.startGateway(t, ctx, "gw1") // at a port that the host does not know
	awaitSuccess(t, s.provider, "failback", "v")
	awaitOutdated(t, s.gateway, "v")

	// The failback waits for a host that is connected.
	kill()
	s.gateway = s.startGateway(t, ctx, "gw1", portal...)
	awaitGuest(t, "has logged in again", func() bool { return strings.Contains(weir(t, ctx, s.gateway, "session", "list"), initiator) })
	authorizeFailback(t, s.provider, s.gateway.Data)
	namesHost := func(r api.FailbackRun) bool { return strings.Contains(r.Machines[0].Error, initiator) }
	awaitFailbackRun(t, s.provider, "waits for the host", namesHost)

	unmount()
	awaitFailbackRun(t, s.provider, "is done", hasStage(api.StageDone))
	returned()
	attachNow := attach()
	go func() {
		if conn, err := steps.Accept(); err == nil {
			fmt.Fprintln(conn, attachNow)
			conn.Close()
		}
	}()
	awaitGuest(t, "has checked its files", func() bool { return len(result) > 0 })

	if err := <-result; err != nil {
		t.Fatalf("%v\n%s", err, said)
	}

	wants(t, said, "one two three")
}

// A volume comes home to a pair whose primary loses power in the middle of the failback. Both
// gateways then have its content.
//
//weir:full-only
func TestFailbackToAPair(t *testing.T) {
	testenv.Need(t, "nbdcopy")
	r := newPairRig(t, "--volume", "v:16M")
	if r == nil {
		return
	}

	r.join(r.b, r.initPair())
	content := make([]byte, 16<<20)
	change := func(address string, seed uint64, off int) {
		c, err := nbdclient.Dial(address, "v")
		r.must(err)
		copy(content[off:], pattern(seed, 1<<20))
		r.must(c.WriteAt(content[off:][:1<<20], int64(off), true))
		r.must(c.Close())
	}

	model, disk := filepath.Join(r.dir, "model.img"), filepath.Join(r.dir, "v.img")
	expect := func(image string) {
		r.must(os.WriteFile(model, content, 0o600))
		testenv.Eventually(t, image+" has the model's content", func() error {
			_, err := harness.Run(r.ctx, "sh", "-c", `nbdcopy "$0" - | cmp - "$1"`, image, model)
			return err
		})
	}

	r.onPrimary("disk", "add", "v", "raw", disk)
	change(pairNBD, 1, 0)
	r.onPrimary("wait", "--all")

	at := r.net.Address("p1")
	spec := r.spec("p1", "gateway", "--providers", at+":8481", "--certs", filepath.Join(r.dir, "certs", "dr"),
		"--nbd", at+":10809", "--iscsi", "off", "--admin", at+":8490")
	spec.Data = filepath.Join(r.dir, "dr")
	spec.Log = spec.Data + ".log"
	start(t, r.ctx, spec)
	awaitSuccess(t, r.provider, "failover", "v", "--serve", "--gateway", "dr", "--force")
	change(at+":10809", 2, 512<<10)

	awaitSuccess(t, r.provider, "failback", "v", "--hold")
	primary, secondary := r.paired()
	authorizeFailback(t, r.provider, primary.spec.Data)
	awaitFailbackRun(t, r.provider, "is held", hasStage(api.StageHeld))
	r.powerOff(primary)
	secondary.await(api.PairPrimary, api.PairAlone)
	change(at+":10809", 3, 1<<20)
	r.repair()
	awaitSuccess(t, r.provider, "failback", "v")
	awaitFailbackRun(t, r.provider, "is done", hasStage(api.StageDone))

	expect("nbd://" + pairNBD + "/v")
	r.onPrimary("pair", "switch")
	r.paired()
	change(pairNBD, 4, 8<<20)
	expect("nbd://" + pairNBD + "/v")
	expect(disk)
	r.checkEqual()
}
