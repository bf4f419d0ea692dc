package system

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable/damagetest"
	nbd "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/testenv"
)

// killBoth ends both gateways before either notices the other's end.
func (r *pairRig) killBoth() {
	r.a.signal(syscall.SIGSTOP)
	r.b.kill()
	r.a.kill()
}

// drainLog writes p to the start of v until an overflow has freed most of the log. A gateway whose
// log is half full does not wait for its partner's copy of a damaged block.
func (r *pairRig) drainLog(p []byte) {
	primary, _ := r.paired()
	gateway, err := primary.client()
	r.must(err)
	defer gateway.Close()
	testenv.Until(r.t, "most of the log is free", func() bool {
		r.withVolume(func(c *nbd.Client) error { return c.WriteAt(p, 0, true) })
		st, err := gateway.Status(r.ctx)
		g, _ := st.Group(api.DefaultGroup)
		return err == nil && g.Log.UsedBytes < g.Log.BudgetBytes*2/5
	})
}

// checkVolume fails at once if the volume v returns an error or other content.
func (r *pairRig) checkVolume(want []byte) {
	r.t.Helper()
	got := make([]byte, len(want))
	r.withVolume(func(c *nbd.Client) error {
		err := nbdLost(c.ReadAt(got, 0))
		if !errors.Is(err, errLost) {
			r.must(err)
		}
		return err
	})

	if !bytes.Equal(got, want) {
		r.t.Fatal("the volume has wrong data")
	}
}

// checkProviderCatchesUp starts the provider, unless it is running, and compares its content with
// the pair's.
func (r *pairRig) checkProviderCatchesUp() {
	r.t.Helper()
	r.startProvider()
	testenv.Eventually(r.t, "everything is replicated", func() error {
		primary, _ := r.paired()
		_, err := primary.try("wait", "--all")
		return err
	})
	r.onPrimary("verify")
}

func (m *pairMember) glob(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(m.spec.Data, pattern))
	m.rig.must(err)
	return paths
}

func (m *pairMember) remove(dir string) { m.rig.must(os.RemoveAll(filepath.Join(m.spec.Data, dir))) }

// awaitProblem waits until the gateway reports a problem with the text, and that no takeover is
// possible.
func (m *pairMember) awaitProblem(text string) {
	m.rig.t.Helper()
	testenv.Eventually(m.rig.t, m.name+" reports "+text, func() error {
		p, err := m.status()
		if err == nil && (p.Takeover || !strings.Contains(fmt.Sprint(p.Problems), text)) {
			return fmt.Errorf("%s: %v", p.Summary(), p.Problems)
		}
		return err
	})
}

// flip changes one bit in the first place at which one of the files has the content.
func (m *pairMember) flip(pattern string, content []byte) {
	m.rig.t.Helper()
	testenv.Until(m.rig.t, "the content is in "+pattern, func() bool {
		for _, path := range m.glob(pattern) {
			b, _ := os.ReadFile(path) // it may have been removed
			if at := bytes.Index(b, content); at >= 0 {
				f, err := os.OpenFile(path, os.O_WRONLY, 0)
				m.rig.must(err)
				_, err = f.WriteAt([]byte{b[at] ^ 1}, int64(at))
				m.rig.must(errors.Join(err, f.Close()))
				return true
			}
		}
		return false
	})
}

// After a loss of power, the gateway that starts first has lost its groups. It wins the vote, and
// hands the role back.
//
//weir:extra
func TestPairKeepsTheOnlyCompleteCopy(t *testing.T) {
	r := newOperationRig(t)
	if r == nil {
		return
	}

	r.must(r.provider.Stop())
	want := r.fillVolume(1)
	r.paired()
	r.killBoth()
	r.b.remove("groups")
	r.startProvider()
	r.b.start()
	r.b.awaitProblem("the group's data is missing")
	r.a.start()
	r.checkVolume(want)
	r.checkProviderCatchesUp()
	r.checkEqual()
}

// A secondary whose port is taken reports that, and a switch is refused. If it gets the role
// anyway, it sends nothing to the provider and hands the role back.
//
//weir:full-only
func TestPairWithASecondaryThatCannotStart(t *testing.T) {
	testenv.Need(t, "qemu-nbd", "ss")
	r := newOperationRig(t)
	if r == nil {
		return
	}

	primary, secondary := r.paired()
	secondary.stop()
	r.background(r.net.On(secondary.name, "qemu-nbd", "--persistent", "--format", "raw", "--bind", secondary.addr, "null-co://")...)
	testenv.Until(t, "the port is taken", func() bool { return run(t, r.ctx, r.net.On(secondary.name, "ss", "-Htln", "sport = 10809")...) != "" })
	secondary.start()
	primary.awaitProblem("port for NBD")

	if out, err := primary.try("pair", "switch"); err == nil {
		t.Fatalf("the switch is not refused: %s", out)
	}

	r.must(r.net.Cut(r.ctx, primary.name, r.net.Address("p1")))
	want := r.fillVolume(1)
	r.paired()
	primary.kill()
	secondary.awaitProblem("cannot serve its copy")
	r.repair()
	r.checkVolume(want)
	r.checkProviderCatchesUp()
	r.checkReplicationContinued()
}

//weir:full-only
func TestPairKeepsItsIdentity(t *testing.T) {
	r := newOperationRig(t)
	if r == nil {
		return
	}

	r.killBoth()
	r.b.remove("gateway.json")
	r.b.remove("gateway.json.backup")
	r.b.start()
	r.b.awaitProblem("gateway.json and its backup are missing")
	r.a.start()
	r.fillVolume(1)
	r.checkProviderCatchesUp()
}

// A group that both gateways have lost does not stop the others. If only the primary has lost it,
// and has served hosts since, the resync keeps the secondary's copy, and the runbook's steps bring
// it back.
//
//weir:full-only
func TestPairWithALostGroup(t *testing.T) {
	r := newOperationRig(t)
	if r == nil {
		return
	}

	for _, name := range []string{"broken", "intact"} {
		r.onPrimary("group", "create", name)
		r.onPrimary("volume", "create", name, "1M", "--group", name)
	}

	r.must(r.provider.Stop())
	want := r.fillVolume(1)
	r.paired()
	r.killBoth()
	r.a.remove("groups/broken")
	r.b.remove("groups/broken")
	r.repair()
	r.checkVolume(want)

	primary, secondary := r.paired()
	secondary.stop()
	primary.await(api.PairPrimary, api.PairAlone)
	primary.stop()
	primary.remove("groups/main")
	r.repair()
	r.paired()

	kept := secondary.glob("groups/*+kept-*")
	if len(kept) != 1 {
		t.Fatalf("the secondary has kept %q", kept)
	}

	secondary.stop()
	primary.await(api.PairPrimary, api.PairAlone)
	primary.stop()
	primary.remove("groups/main")
	run(t, r.ctx, "cp", "-a", kept[0], filepath.Join(primary.spec.Data, "groups/main"))
	r.repair()
	r.checkVolume(want)
	r.onPrimary("pair", "verify")
}

// Unsent blocks are damaged in the log and in the base of the gateway that takes over. It does not
// replicate them as lost, and fetches them before the resync overwrites the good copies.
//
//weir:full-only
func TestPairRepairsFromThePartner(t *testing.T) {
	r := newOperationRig(t)
	if r == nil {
		return
	}

	r.must(r.provider.Stop())
	want := r.fillVolume(1)
	for range 10 { // pushes the rest of the volume out of the log
		r.withVolume(func(c *nbd.Client) error { return c.WriteAt(want[:4<<20], 0, true) })
	}

	r.drainLog(want[:512<<10])
	copy(want, "only in the log")
	for _, off := range []int64{0, 8192} {
		r.withVolume(func(c *nbd.Client) error { return c.WriteAt(want[off:][:4096], off, true) })
	}

	primary, secondary := r.paired()
	secondary.flip("groups/main/log-*.seg", want[:4096])
	secondary.flip("groups/main/base-*.raw", want[7<<20:][:4096])
	primary.kill()
	r.startProvider()
	testenv.Until(t, "replication has met the damage", func() bool { return fileContains(secondary.spec.Log, "pair.awaited") })
	r.must(r.provider.Stop())
	primary.start()
	r.paired()
	r.checkVolume(want)
	r.checkProviderCatchesUp()
}

// The gateway that takes over has lost the end of its log, a whole group with its record, and a
// block of a clone. Its partner is off, so it cannot know. The resync keeps the partner's copies.
//
//weir:full-only
func TestPairKeepsWhatWasLostUnnoticed(t *testing.T) {
	r := newOperationRig(t, "--epoch", "1h")
	if r == nil {
		return
	}

	r.onPrimary("group", "create", "other")
	r.onPrimary("snapshot", "create", "v@s")
	r.onPrimary("wait", "--all")
	r.onPrimary("snapshot", "serve", "v@s", "--writable", "--name", "c")
	content := bytes.Repeat([]byte("acknowledged...."), 256)
	clone, err := nbd.Dial(pairNBD, "v@c")
	r.must(err)
	r.must(errors.Join(clone.WriteAt(content, 0, true), clone.Close()))
	r.onPrimary("pair", "switch") // completes the checksums of the clone
	primary, secondary := r.paired()
	older := damagetest.Read(t, secondary.spec.Data, 4*pairOperationBytes)

	for range 2 {
		r.withVolume(func(c *nbd.Client) error { return c.WriteAt(content, 0, true) })
	}

	r.killBoth()
	for path, b := range older {
		if strings.HasPrefix(path, "groups/main/log-") {
			r.must(os.WriteFile(filepath.Join(secondary.spec.Data, path), b, 0o600))
		}
	}

	secondary.flip("clones/*.data", content)
	secondary.remove("groups/other")
	secondary.remove("group-records")
	secondary.start()
	secondary.await(api.PairPrimary, api.PairAlone)
	primary.start()
	r.paired()

	for _, files := range [][]string{secondary.glob("pair/saved/*/groups/main/*"), primary.glob("groups/main+kept-*/*"), primary.glob("clones+kept-*/*")} {
		if !slices.ContainsFunc(files, func(path string) bool { return fileContains(path, string(content)) }) {
			t.Errorf("the write is not in %q", files)
		}
	}

	if primary.glob("groups/other+kept-*/checkpoint") == nil || secondary.glob("pair/saved/*/group-records/*") == nil {
		t.Error("the lost group was not kept")
	}
	if !fileContains(secondary.spec.Log, "pair.writes_lost") {
		t.Error("the loss is not reported")
	}
}

// The secondary's copy of a clone is damaged, and the primary has found that. The provider has no
// copy from which the secondary could repair it.
//
//weir:full-only
func TestPairStopsWithoutTakeoverWhileCopiesDiffer(t *testing.T) {
	r := newOperationRig(t)
	if r == nil {
		return
	}

	r.onPrimary("snapshot", "create", "v@s")
	r.onPrimary("wait", "--all")
	r.onPrimary("snapshot", "serve", "v@s", "--writable", "--name", "c")
	content := bytes.Repeat([]byte("acknowledged...."), 256)
	clone, err := nbd.Dial(pairNBD, "v@c")
	r.must(err)
	r.must(errors.Join(clone.WriteAt(content, 0, true), clone.Close()))

	primary, secondary := r.paired()
	secondary.flip("clones/*.data", content)
	if out, err := primary.try("pair", "verify"); err == nil {
		t.Fatalf("the damage is not found: %s", out)
	}

	checkClone := func() {
		got := make([]byte, len(content))
		testenv.Eventually(t, "the clone is served", func() (err error) {
			clone, err = nbd.Dial(pairNBD, "v@c")
			return err
		})
		if err := errors.Join(clone.ReadAt(got, 0), clone.Close()); err != nil || !bytes.Equal(got, content) {
			t.Errorf("the clone has %.20q, %v", got, err)
		}
	}

	primary.stop()
	testenv.Until(t, "the secondary has decided", func() bool { return secondary.logged("pair.yielded")+secondary.logged("pair.takeover") > 0 })
	if secondary.logged("pair.takeover") > 0 {
		checkClone()
		t.Fatal("the secondary has taken over")
	}

	primary.start()
	r.paired()
	checkClone()
	r.onPrimary("pair", "verify")
}

// background runs a program until the test ends, and returns its input and the file with its
// output.
func (r *pairRig) background(words ...string) (input io.Writer, output string) {
	log, err := os.CreateTemp(r.dir, "output")
	r.must(err)
	c := exec.CommandContext(r.ctx, words[0], words[1:]...)
	c.Stdout, c.Stderr = log, log
	input, err = c.StdinPipe()
	r.must(errors.Join(err, c.Start(), log.Close()))
	r.t.Cleanup(func() { _, _ = c.Process.Kill(), c.Wait() })
	return input, log.Name()
}

func fileContains(path, text string) bool {
	b, _ := os.ReadFile(path) // it may not exist yet
	return bytes.Contains(b, []byte(text))
}

// QEMU waits for a reply from a frozen primary, so it has no timer. All machines drop the packets
// that connection tracking calls invalid. Whether a wrong sequence number is invalid depends on the
// connection's random one, so the takeover is repeated.
//
//weir:full-only
func TestPairServesQEMUBehindAFirewall(t *testing.T) {
	testenv.Need(t, "qemu-io", "stdbuf")
	r := newOperationRig(t)
	if r == nil {
		return
	}

	const firewall = "add table inet f; add chain inet f in { type filter hook input priority 0; }; add rule inet f in ct state invalid drop"
	for _, name := range pairMachines { // QEMU runs on the provider's machine
		run(t, r.ctx, r.net.On(name, "nft", firewall)...)
	}

	options := regexp.MustCompile(`driver=nbd,[^'\s]*`).FindString(r.onPrimary("volume", "attach", "v", "--for", "qemu"))
	orders, output := r.background(r.net.On("p1", "stdbuf", "-oL", "qemu-io", "--image-opts", options)...)
	var want []byte
	write := func() (done func() bool) {
		off, pattern := len(want), byte(1+len(want)/4096)
		want = append(want, bytes.Repeat([]byte{pattern}, 4096)...)
		_, err := fmt.Fprintf(orders, "write -P %d %d 4k\n", pattern, off)
		r.must(err)
		return func() bool { return fileContains(output, fmt.Sprintf("wrote 4096/4096 bytes at offset %d\n", off)) }
	}

	for round := range 6 {
		testenv.Progress(t, "takeover %d", round)
		testenv.Until(t, "QEMU has written", write())
		primary, _ := r.paired()
		r.awaitConnectionIsKnown(primary)
		primary.signal(syscall.SIGSTOP)
		testenv.Until(t, "the waiting write completes", write()) // the primary's kernel still acknowledges the request
		r.powerOff(primary)
		r.repair()
	}

	_, err := fmt.Fprintln(orders, "quit")
	r.must(err)
	r.checkVolume(want)
}

// awaitConnectionIsKnown waits until the host's session has lasted for several heartbeats, which
// report it to the secondary.
func (r *pairRig) awaitConnectionIsKnown(primary *pairMember) {
	var last float64
	beats := 0
	testenv.Until(r.t, "the secondary knows the connection", func() bool {
		if p, err := primary.status(); err == nil && p.RoundTripSeconds != last {
			last = p.RoundTripSeconds
			beats++
		}
		return beats > 4
	})
}
