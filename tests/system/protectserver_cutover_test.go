package system

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/testenv"
)

// Scripts for the guest. stopInCutover stops the agent when a cutover has frozen /mnt/nvme0n1, which
// is the first file system. Its priority lets it act before the agent has finished its last round.
const (
	stopInCutover = `rm -f /run/stopped; agent=$(cat /run/agent)
		(until [ -e /run/weir-protect/cutover/frozen-1 ]; do usleep 20000; done; kill -STOP $agent; touch /run/stopped) >/dev/null 2>&1 &
		renice -n -20 $!`
	continueAgent = "kill -CONT $(cat /run/agent)\n"
	expectFrozen  = "rm -f /mnt/nvme0n1/thawed >/dev/null & sleep 2; test -e /mnt/nvme0n1/thawed\n"
)

// A server that keeps syncing writes is cut over. Each fault before the fence rolls the cutover back
// and lets the server continue. At last the server powers off with the disks that the destination
// has, and does so again when it is started.
//
//weir:extra
func TestServerCutover(t *testing.T) {
	r, standby := newServerRig(t, guest.Default, upSpec(t), "1h"), t.TempDir()
	r.createDisk("vdb", nil, 1<<20)
	rawDisk := []string{"-drive", r.drive("vdb"), "-device", "virtio-blk-pci,drive=vdb"}
	r.boot(rawDisk...)

	// The first agent logs to a file system that it freezes.
	r.sh(r.enroll + "\ncp /etc/weir-protect.json /mnt/vda1\n" + strings.Replace(startAgent, "/run/agent.log", "/mnt/nvme0n1/log", 1))
	r.weir("protect", "standby", "db", standby)
	r.await("the standby disks are ready", func(p api.Protection) bool { return p.StandbyState == "ready" })
	r.weir("migrate", "start", "db", "--wait")

	r.sh("sleep 3600 >/dev/vdb 2>&1 & echo $! >/run/writer")
	r.cutoverFails("(sleep) has /dev/vdb open for writing", func() {})
	r.sh(killWriter)

	r.cutoverFailsAfter("", func() {
		r.must(r.gateway.Kill())
		r.sh(continueAgent + expectFrozen)
		r.gateway = start(t, r.ctx, r.gateway.Spec)
	})
	r.cutoverFailsAfter("restarted during the cutover", func() {
		r.sh(killAgent + "weir protect server --thaw\n" + expectFrozen + startAgent)
	})
	r.cutoverFailsAfter("has thawed or mounted /mnt/nvme0n1", func() {
		r.sh("fsfreeze --unfreeze /mnt/nvme0n1\n" + continueAgent)
	})
	r.cutoverFailsAfter("has written to /dev/vdb", func() {
		r.sh("echo raw | dd of=/dev/vdb conv=fsync\n" + continueAgent)
	})

	r.sh(`(n=0; while n=$((n + 1)); echo order-$n | dd of=/mnt/vda1/order conv=fsync,notrunc; do sleep 0.2; done) >/dev/null 2>&1 &
		until [ -s /mnt/vda1/order ]; do sleep 0.1; done`)
	wants(t, r.weir("migrate", "cutover", "db"), "the destination has every write")
	r.awaitPowerOff()

	for _, name := range []string{"vda", "vdb", "nvme0n1"} {
		source, err := os.ReadFile(r.path(name))
		r.must(err)
		destination, err := os.ReadFile(filepath.Join(standby, "db-"+name+".raw"))
		r.must(err)
		if !bytes.Equal(source, destination) {
			t.Errorf("the destination's disk %s differs from the server's", name)
		}
	}

	r.boot(rawDisk...)
	r.sh("cp /mnt/vda1/weir-protect.json /etc; (sleep 1; weir protect server --run) >/run/agent.log 2>&1 &")
	r.awaitPowerOff()
}

// cutoverFails runs meanwhile during a cutover, which must fail with the text. The server must then
// be able to write.
func (r *serverRig) cutoverFails(text string, meanwhile func()) {
	r.t.Helper()
	gateway, ended := r.gateway.Client, make(chan error, 1)
	go func() {
		_, err := gateway.Cutover(r.ctx, "db", func(api.Progress) {})
		ended <- err
	}()

	meanwhile()
	if err := <-ended; err == nil || !strings.Contains(api.TextWithAdvice(err), text) {
		r.t.Fatalf("the cutover has ended with %v, want an error with %q", err, text)
	}

	r.sh("while [ -e /run/weir-protect/cutover ]; do sleep 0.1; done\n" + awaitThaw)
	testenv.Progress(r.t, "the server continues after a cutover that has failed with %q", text)
}

// cutoverFailsAfter is cutoverFails for a fault that happens while the agent is stopped in its
// freeze.
func (r *serverRig) cutoverFailsAfter(text string, fault func()) {
	r.t.Helper()
	r.sh(stopInCutover)
	r.cutoverFails(text, func() {
		r.sh("until [ -e /run/stopped ]; do sleep 0.1; done")
		fault()
	})
}

func (r *serverRig) awaitPowerOff() {
	r.t.Helper()
	testenv.Until(r.t, "the server has powered off", func() bool {
		select {
		case <-r.off:
			return true
		default:
			return false
		}
	})
}
