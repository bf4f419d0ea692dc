package restore

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	trackedBytes = 24 << 20     // of each disk
	unsampled    = 9<<20 + 8192 // a block that no restore compares unless it has changed
)

// trackedSite has a running VM without a local copy, whose guest writes to its disk when it shuts
// down.
type trackedSite struct {
	*site
	good disks
}

func startTrackedSite(t *testing.T) trackedSite {
	s := trackedSite{startSite(t), disks{random(1, trackedBytes), random(2, trackedBytes)}}
	copy(s.good[0], vmtest.BootSector())

	s.VM = vmtest.New(t, vmtest.Options{
		Name:    "web",
		Libvirt: virttest.Start(t),
		Formats: []string{"qcow2", "raw"},
		Size:    trackedBytes,
	})

	s.edit("<loader.*</loader>", "")
	s.fill(s.good)
	s.virsh("start")
	s.keepCopy("none")
	s.await("the first copy is complete", func(p api.Protection) bool { return p.Point != nil })
	s.weir("snapshot", "create", "web-hda@good")
	return s
}

func (s trackedSite) virsh(command string, args ...string) string {
	s.t.Helper()
	return s.Libvirt.Virsh(s.t, append([]string{command, "web"}, args...)...)
}

func (s trackedSite) edit(pattern, replacement string) {
	s.Libvirt.Define(s.t, regexp.MustCompile(pattern).ReplaceAllString(s.virsh("dumpxml", "--inactive"), replacement))
}

// write changes 256 KiB of each disk through QEMU.
func (s trackedSite) write(off int) {
	for unit := range s.Images {
		for _, command := range []string{fmt.Sprintf("write %d 256k", off), "flush"} {
			s.virsh("qemu-monitor-command", "--hmp", fmt.Sprintf("qemu-io -d ide0-0-%d %q", unit, command))
		}
	}
}

// writeUntracked changes the raw image without QEMU.
func (s trackedSite) writeUntracked(off int64) {
	f, err := os.OpenFile(s.Images[1], os.O_WRONLY, 0)
	s.must(err)
	defer f.Close()
	_, err = f.WriteAt([]byte("untracked"), off)
	s.must(err)
}

// bytesRead returns what the gateway and its finished children have read from files and sockets.
func (s trackedSite) bytesRead() (n int64) {
	counters, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", s.gateway.PID()))
	fmt.Sscanf(string(counters), "rchar: %d", &n)
	return n
}

// settledBytesRead is bytesRead once the reads for earlier rounds and exports have ended.
func (s trackedSite) settledBytesRead() (n int64) {
	testenv.Until(s.t, "the gateway is idle", func() bool {
		before := s.bytesRead()
		time.Sleep(time.Second)
		n = s.bytesRead()
		return n-before < 1<<20
	})
	return n
}

func (s trackedSite) recordHas(member string) bool {
	return slices.ContainsFunc(s.records(), func(name string) bool {
		content, _ := os.ReadFile(name)
		return bytes.Contains(content, []byte(`"`+member+`"`))
	})
}

// request makes a quick restore, unless in has CompareFirst. That one is sent with neither option,
// because it is the default.
func (s trackedSite) request(in api.MachineRestore) (api.MachineRestored, error) {
	call := restoreTo("good")
	in.Point, in.Stop = call.Body.Point, true
	in.Quick = !in.CompareFirst
	in.CompareFirst = false
	call.Body = in
	return client.Follow(s.t.Context(), s.gateway.Client, calls.RestoreMachine, call, nil)
}

// restore returns to the snapshot good. The preview must announce one full read with the reason, or
// none if that is empty.
func (s trackedSite) restore(in api.MachineRestore, reason string) api.MachineRestored {
	s.t.Helper()
	in.DryRun = true
	plan, err := s.request(in)
	s.must(err)

	reads := min(len(reason), 1)
	if notes := fmt.Sprint(plan.Notes); strings.Count(notes, " in full ") != reads || !strings.Contains(notes, reason) {
		s.t.Errorf("the preview has the notes %s, want the reason %q", notes, reason)
	}

	in.DryRun = false
	out, err := s.request(in)
	s.must(err)
	testenv.Progress(s.t, "%d bytes compared, %d written; %s", out.Compared, out.Written, plan.Notes)
	return out
}

// restoreChanges restores the VM, and checks that no whole disk was read, and that no data was
// fetched once the VM was being halted.
func (s trackedSite) restoreChanges(in api.MachineRestore) api.MachineRestored {
	s.t.Helper()
	var read, halting, fetched atomic.Int64
	var written atomic.Bool
	before := s.settledBytesRead()
	s.link.hook.Store(new(func() {
		if s.recordHas("resume") {
			halting.CompareAndSwap(0, s.link.down.Load())
		}
		if n := s.bytesRead(); s.recordHas("written") {
			written.Store(true)
		} else if !written.Load() {
			read.Store(n - before)
			fetched.Store(s.link.down.Load())
		}
	}))

	out := s.restore(in, "")
	s.link.hook.Store(nil)
	s.t.Logf("%d bytes were read", read.Load())

	if n := read.Load(); n < out.Compared || n >= trackedBytes || out.Compared > 2<<20 || !out.CompareLater {
		s.t.Errorf("the gateway has read %d bytes for %+v", n, out)
	}
	if n := fetched.Load() - halting.Load(); out.Running && n > out.Written/2 {
		s.t.Errorf("%d bytes were received while the VM was down", n)
	}
	return out
}

// awaitComparison waits for the comparison that follows a restore, and checks that no round had to
// read whole disks to make its point.
func (s trackedSite) awaitComparison(restored api.MachineRestored) {
	s.t.Helper()
	undo, err := client.Do(s.t.Context(), s.gateway.Client, calls.GetSnapshot, calls.OfPoint{Group: "web", Point: restored.Undo})
	s.must(err)
	s.await("the disks are compared in the background", func(p api.Protection) bool {
		if p.Last.Compare != "" && p.Last.End > undo.Point.End || len(p.Suspect) > 0 {
			s.t.Fatalf("the round %+v, with the suspect points %v", p.Last, p.Suspect)
		}
		return p.Compared.After(undo.Time)
	})
	s.awaitEnd()
	s.awaitPins(0)
}

func (s trackedSite) wantSnapshot(name string, want disks) {
	s.t.Helper()
	for i, disk := range vmtest.DiskNames {
		path := filepath.Join(s.t.TempDir(), "export.raw")
		if s.weir("snapshot", "export", "web-"+disk+"@"+name, path); !bytes.Equal(s.read(path), want[i]) {
			s.t.Errorf("disk %s of snapshot %s has the wrong content", disk, name)
		}
	}
}

//weir:extra
func TestRestoreReadsOnlyChanges(t *testing.T) {
	s := startTrackedSite(t)
	s.write(1 << 20)
	s.weir("snapshot", "create", "web-hda@later")
	s.write(2 << 20)
	last := s.content("web")
	last[0][vmtest.ShutdownCounter]++
	restored := s.restoreChanges(api.MachineRestore{Start: true})
	s.awaitComparison(restored)
	s.want("web", s.good)
	s.wantNewest("good")
	s.wantSnapshot(restored.Undo, last)

	s.write(3 << 20)
	s.write(4 << 20)
	kept := s.content("web")[1]
	s.awaitComparison(s.restoreChanges(api.MachineRestore{Only: "hda"}))
	s.want("web", disks{s.good[0], kept})

	s.awaitComparison(s.restoreChanges(api.MachineRestore{Start: true})) // the VM is off
	s.want("web", s.good)
	s.wantNewest("good")
}

// By default, a restore removes a change that no tracking has seen. A running VM is compared before
// it stops, so only the differences are read while it is off.
//
//weir:extra
func TestRestoreRemovesUntrackedChanges(t *testing.T) {
	s := startTrackedSite(t)
	s.write(1 << 20)
	s.writeUntracked(unsampled)
	before := s.content("web")
	before[0][vmtest.ShutdownCounter]++

	out := s.restore(api.MachineRestore{CompareFirst: true, Start: true}, "while the VM still runs")
	if out.CompareLater || out.Compared >= trackedBytes {
		t.Errorf("the restore of the running VM reports %+v", out)
	}
	s.want("web", s.good)
	s.wantSnapshot(out.Undo, before)
	s.wantNewest("good")

	s.write(1 << 20)
	s.virsh("destroy")
	s.weir("snapshot", "create", "web-hda@off")
	if out := s.restore(api.MachineRestore{CompareFirst: true}, "while the VM is off"); out.CompareLater || out.Compared < 2*trackedBytes {
		t.Errorf("the restore of the stopped VM reports %+v", out)
	}
	s.want("web", s.good)
}

//weir:full-only
func TestRestoreWithoutProof(t *testing.T) {
	s := startTrackedSite(t)
	for _, c := range []struct {
		name, reason string
		in           api.MachineRestore
		change       func()
		rereads      bool // the restore itself compares a whole disk
	}{
		{
			name:   "a write while the VM is off",
			reason: "is off",
			change: func() {
				s.virsh("destroy")
				s.weir("snapshot", "create", "web-hda@off")
				s.writeUntracked(unsampled)
			},
		},
		{
			name:   "a write before the bitmap exists",
			reason: "still runs",
			change: func() {
				s.weir("protect", "pause", "web")
				s.virsh("destroy")
				s.virsh("start")
				s.write(unsampled)
			},
		},
		{
			name:   "a replaced image",
			reason: "deleted or replaced",
			change: func() {
				content := s.read(s.Images[1])
				s.must(os.Remove(s.Images[1]))
				s.must(os.WriteFile(s.Images[1], content, 0o600))
				s.writeUntracked(unsampled)
			},
		},
		{
			name:    "a wiped partition table",
			rereads: true,
			change: func() {
				s.writeUntracked(0)
				s.writeUntracked(unsampled)
			},
		},
		{
			name:    "a write in the same chunk as a change",
			rereads: true,
			change: func() {
				s.write(unsampled - 256<<10)
				s.weir("snapshot", "create", "web-hda@neighbour")
				s.writeUntracked(unsampled)
			},
		},
		{
			name:    "--no-undo",
			reason:  "without an undo",
			in:      api.MachineRestore{NoUndo: true},
			rereads: true,
			change:  func() { s.writeUntracked(unsampled) },
		},
		{
			name:   "QEMU ends with the guest",
			reason: "on_reboot",
			change: func() {
				s.virsh("destroy")
				s.edit("<on_reboot>restart", "<on_reboot>destroy")
				s.virsh("start")
				s.weir("snapshot", "create", "web-hda@started")
			},
		},
	} {
		testenv.Progress(t, "%s", c.name)
		s.write(1 << 20)
		c.change()
		c.in.Start = true

		out := s.restore(c.in, c.reason)
		if out.Compared >= trackedBytes != c.rereads {
			t.Errorf("%s: %d bytes were compared", c.name, out.Compared)
		}

		s.want("web", s.good)
		s.wantNewest("good")
		s.weir("verify", "--group", "web")
	}
}

//weir:full-only
func TestFaultsWhileTheVMIsHalted(t *testing.T) {
	s := startTrackedSite(t)
	whileHalted := func(fault func()) error {
		s.write(1 << 20)
		held, resume := s.link.holdWhen(func() bool { return s.recordHas("resume") })
		defer resume()

		result := make(chan error, 1)
		go func() {
			_, err := s.request(api.MachineRestore{Start: true})
			result <- err
		}()

		testenv.Until(t, "the VM is halted", func() bool { return held() && s.virsh("domstate") == "paused" })
		fault()
		resume()
		return <-result
	}

	if whileHalted(func() { s.must(s.gateway.Kill()) }) == nil {
		t.Fatal("the request has survived the gateway")
	}

	s.gateway = s.start(s.gateway.Spec)
	if s.awaitEnd(); s.virsh("domstate") != "running" {
		t.Fatal("the VM was not resumed")
	}

	s.must(whileHalted(func() {
		s.virsh("destroy")
		s.writeUntracked(unsampled)
	}))

	s.want("web", s.good)
	s.wantNewest("good")
}
