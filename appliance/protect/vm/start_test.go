package vm

import (
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/target/ranges"
	"github.com/weirstor/weir/tests/testenv"
)

// hmp runs a command of QEMU's human monitor.
func (r *rig) hmp(command string) {
	r.t.Helper()
	r.Monitor("human-monitor-command", qmp.Args{"command-line": command}, nil)
}

// sends runs a round that must compare no disk, and send a number of chunks.
func (r *rig) sends(chunks int64) {
	r.t.Helper()
	if r.round(); r.written != chunks*protect.ChunkBytes {
		r.t.Errorf("round %d sent %d bytes, want %d chunks", r.rounds, r.written, chunks)
	}
}

// redefine replaces a text in the definition of a libvirt VM.
func (r *rig) redefine(from, to string) {
	r.Libvirt.Define(r.t, strings.NewReplacer(from, to).Replace(r.Libvirt.Virsh(r.t, "dumpxml", r.Name)))
}

// overlay makes the first disk of a stopped VM an empty overlay, and returns its backing file,
// which has data.
func (r *rig) overlay() string {
	base := r.Images[0] + ".base"
	r.Tool("qemu-img", "create", "-f", "raw", base, "64M")
	r.Tool("qemu-io", "-f", "raw", "-c", "write -P 9 0 1M", base)
	r.Tool("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", base, r.Images[0])
	return base
}

func TestStartNeedsNoRead(t *testing.T) {
	r := newRig(t, vmtest.Options{})
	r.round("hda", "hdb")
	r.Stop()
	r.round("hda", "hdb")
	r.Start()
	r.write(1, 0, 4096, 1)

	if err := r.source.TrackStart(t.Context()); err == nil || strings.Contains(err.Error(), "hda") {
		t.Errorf("after a write to hdb, the start is tracked with the error %v", err)
	}

	r.write(0, 0, 4096, 2)
	r.round("hdb")
	r.Stop()
	r.checkCopies()
}

//weir:extra
func TestLibvirtReportsTheStart(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), UEFI: true})
	ctx, stop := context.WithCancel(t.Context())
	var watcher sync.WaitGroup
	source := r.source
	watcher.Go(func() { source.WatchStarts(ctx) })
	defer watcher.Wait()
	defer stop()

	start := func() {
		r.must(os.Chmod(r.Images[0], 0o600)) // like libvirt's change of the owner
		r.Start()
		testenv.Until(t, "the start was noticed", func() bool { return len(source.starts.images()) == 0 })
		r.must(source.TrackStart(ctx))
	}

	r.Stop()
	r.overlay()
	r.Tool("qemu-io", "-f", "raw", "-c", "write 40M 4k", r.Images[1])

	t.Log("the VM starts while its second disk is being read")
	r.source.pace.step = 4 << 20

	var atSecondDisk func()
	atSecondDisk = func() {
		if r.during = atSecondDisk; r.compared["hdb"] {
			r.during = nil
			start()
			r.write(0, 2<<20, 4096, 1)
			r.write(1, 2<<20, 4096, 2)
			r.write(1, 60<<20, 4096, 3)
		}
	}

	r.during = atSecondDisk
	r.round("hda", "hdb")
	if once := int64(2*diskSize + 5<<20); r.hashed > once || r.result.ShutOff { // one step is repeated
		t.Errorf("the round compared %d bytes, want at most %d; %+v", r.hashed, once, r.result)
	}

	r.sends(0)
	r.Stop()
	r.checkCopies()

	t.Log("libvirt restarts before the VM, and the gateway after it")
	r.round("hda", "hdb")
	r.Libvirt.Restart(t)
	start()
	r.write(0, 3<<20, 4096, 4)
	r.restartGateway()
	r.sends(1)

	if r.sends(0); slices.ContainsFunc(r.Bitmaps(), func(name string) bool { return !strings.Contains(name, "-job") }) {
		t.Errorf("the bitmaps are %v", r.Bitmaps())
	}

	r.Stop()
	r.checkCopies()
}

// Each case changes the disk between the round that has read it and the bitmap.
//
//weir:extra
func TestStartWithAFalseProof(t *testing.T) {
	r := newRig(t, vmtest.Options{Formats: []string{"qcow2"}})
	r.round("hda")
	r.Stop()
	image, base := r.Images[0], r.overlay()
	r.Tool("qemu-io", "-c", "write -P 1 2M 64k", image)

	hidden := func(write string) {
		r.Tool("touch", "-r", base, base+".times")
		r.Tool("qemu-io", "-f", "raw", "-c", write, base)
		r.Tool("touch", "-r", base+".times", base)
	}

	nothing := func() {}
	for _, c := range []struct {
		name         string
		off, running func()
	}{
		{"a write while the VM is off", func() { r.Tool("qemu-io", "-c", "write -P 2 2M 4k", image) }, nothing},
		{"a write to the backing file, whose times are restored", func() { hidden("write -P 3 0 4k") }, nothing},
		{"the same while the gateway is down", func() { hidden("write -P 4 0 4k"); r.restartGateway() }, nothing},
		{"a write through mmap", func() {
			f, err := os.OpenFile(base, os.O_RDWR, 0)
			r.must(err)
			defer f.Close()
			page, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
			r.must(err)
			page[0]++
			r.must(unix.Munmap(page))
		}, nothing},
		{"a run that was missed", func() { r.Start(); r.write(0, 2<<20, 4096, 5); r.Stop() }, nothing},
		{"an uncounted discard in QEMU's cache", nothing, func() { r.hmp(`qemu-io drive0 "discard 64k 64k"`) }},
		{"an uncounted write of zeroes", nothing, func() { r.hmp(`qemu-io drive0 "write -z 128k 64k"`) }},
		{"a write of the guest", nothing, func() { r.hmp("savevm old"); r.write(0, 2<<20, 4096, 6) }},
		{"loadvm", nothing, func() { r.hmp("loadvm old") }},
	} {
		t.Log(c.name)
		r.must(r.try())
		before := slices.Clone(r.copies["hda"][:3<<20])
		c.off()
		r.Start()
		c.running()
		if r.round("hda"); slices.Equal(before, r.copies["hda"][:3<<20]) {
			t.Error("the copy has not changed")
		}
		r.Stop()
		r.checkCopies()
	}
}

//weir:extra
func TestStartWithAnotherDefinition(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"qcow2"}})
	r.Stop()
	r.overlay()
	r.round("hda")
	r.redefine("<target dev='hda'", "<backingStore/><target dev='hda'")
	r.Start()
	if r.round("hda"); r.copies["hda"][0] != 0 {
		t.Error("the copy has data of a backing file that the VM does not use")
	}
}

//weir:extra
func TestOnlyRestoredRangesAreRead(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"qcow2"}})
	r.round("hda")

	restore := func(value string, meanwhile func()) error {
		r.Tool("qemu-io", "-c", "write -P "+value+" 1028k 4k", r.Images[0])
		stamp, err := WriteStamp(r.Images[0])
		r.must(err)
		meanwhile()
		return r.source.NoteWritten(t.Context(), map[string]string{"hda": r.since}, map[string]Written{"hda": {ranges.Set{{Off: 1028 << 10, Len: 4096}}, stamp}})
	}

	r.Stop()
	r.must(restore("1", func() {}))
	r.Start()
	r.must(r.source.TrackStart(t.Context()))
	r.write(0, 0, 4096, 2)
	r.sends(2)
	r.Stop()
	r.checkCopies()

	t.Log("the VM stays off")
	r.must(restore("3", func() {}))
	r.sends(1)
	r.checkCopies()

	t.Log("another program writes before the report, and after it")
	if restore("4", func() { r.Tool("qemu-io", "-c", "write 8M 4k", r.Images[0]) }) == nil {
		t.Error("the report was accepted")
	}

	r.round("hda")
	r.must(restore("5", func() {}))
	r.Tool("qemu-io", "-c", "write 9M 4k", r.Images[0])
	r.round("hda")
	r.checkCopies()

	t.Log("the gateway restarts")
	r.must(restore("7", func() {}))
	r.Start()
	r.must(r.source.TrackStart(t.Context()))
	r.restartGateway()
	r.sends(1)
	r.Stop()
	r.checkCopies()

	t.Log("the gateway loses the ranges, but the bitmap stays")
	r.must(restore("6", func() {}))
	r.Start()
	r.must(r.source.TrackStart(t.Context()))
	r.source.dropBaselines()
	r.restartGateway()
	r.round("hda")
	r.checkCopies()
}

// A write to the file below a loop device leaves no trace on the device, like that of another host.
//
//weir:extra
func TestStartOnADeviceIsNotTrusted(t *testing.T) {
	testenv.NeedRoot(t, "create a loop device")
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"raw"}})
	r.round("hda")
	r.Stop()
	device := strings.TrimSpace(r.Tool("losetup", "--find", "--show", r.Images[0]))
	defer r.Tool("losetup", "--detach", device)

	edit := strings.NewReplacer("<disk type='file'", "<disk type='block'", "file='"+r.Images[0], "dev='"+device, "discard=", "cache='none' discard=")
	r.Libvirt.Define(t, edit.Replace(r.Libvirt.Virsh(t, "dumpxml", r.Name)))
	if r.round("hda"); !r.machine.MayRestart {
		t.Error("the read would not wait for a restart")
	}

	r.Tool("qemu-io", "-f", "raw", "-c", "write 0 4k", r.Images[0])
	r.Start()
	r.round("hda")
	r.Stop()
	r.checkCopies()
}
