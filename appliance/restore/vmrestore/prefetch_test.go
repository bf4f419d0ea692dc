package vmrestore

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
	"github.com/weirstor/weir/tests/testenv"
)

//weir:extra
func TestWorkWhileTheVMRuns(t *testing.T) {
	testenv.NeedRoot(t, "to mount a small file system")
	small := virttest.Dir(t)
	if err := unix.Mount("tmpfs", small, "tmpfs", 0, "size=2500k"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(small, unix.MNT_DETACH) })
	runCases(t, map[string]func(*rig){"deaf": deafGuest, "refusals": func(r *rig) { earlyRefusals(r, small) }})
}

func (r *rig) prefetch(t Target, p, newest Point) (Prefetched, error) {
	f, err := Prefetch(r.t.Context(), t, p, newest, Options{})
	r.t.Cleanup(f.Close)
	return f, err
}

// deafGuest restores a VM that ignores its power button.
func deafGuest(r *rig) {
	const changed = 256 << 10
	good, later := content(1), content(1)
	copy(later["hda"], random(2, changed))
	p := r.commit(good)
	r.restore(later)
	base := &Baseline{Point: r.commit(later), Halted: true}
	r.Start()
	fetched, err := r.prefetch(r.target, p, base.Point)
	r.must(err)

	stored := make([]byte, 4096)
	if _, err := fetched.caches["hda"].file.ReadAt(stored, 0); err != nil || bytes.HasPrefix(good["hda"], stored) {
		r.t.Errorf("the fetched blocks are not encrypted: %v", err)
	}
	if !fetched.sound[identify(r.Images[0])] {
		r.t.Error("the check of the qcow2 image is left for the downtime")
	}
	if _, err := Halt(r.t.Context(), r.target, 0, func() error { return r.target.Power().Resume(r.t.Context()) }); err == nil {
		r.t.Fatal("a VM that was resumed during its last round counts as saved")
	}

	stamp, err := Halt(r.t.Context(), r.target, 0, func() error { return nil })
	r.must(err)
	before := r.provider.Bytes.Load()
	result, err := Sync(r.t.Context(), r.target, p, Options{Stamp: stamp, Baseline: base, Fetched: fetched})
	r.must(err)

	if n := r.provider.Bytes.Load() - before; n > changed/8 || result.Written != changed || result.Compared >= diskBytes {
		r.t.Errorf("%d bytes were exchanged for %+v", n, result)
	}

	r.release(good)
	r.wantRefusal(good, Options{Stamp: stamp, Baseline: base}, "was started or changed")
}

func earlyRefusals(r *rig, small string) {
	p, newest := r.commit(content(1)), r.commit(disks{"hda": make([]byte, diskBytes), "hdb": make([]byte, diskBytes)})
	r.Start()
	defer r.Stop()

	cramped := r.target
	cramped.Scratch = small
	if f, err := r.prefetch(cramped, p, newest); err != nil || f.received > diskBytes/4 {
		r.t.Errorf("%d bytes were fetched into a small scratch directory: %v", f.received, err)
	}

	r.provider.Damaged = ranges.Set{{Off: 8192, Len: 4096}} // no scrub has found it
	if _, err := r.prefetch(r.target, p, newest); !errors.Is(err, api.ErrDiffers) {
		r.t.Errorf("with a damaged block: %v", err)
	}

	image := filepath.Join(small, "hdb")
	r.Tool("cp", "--sparse=always", r.Images[1], image)
	r.edit(r.Images[1], image)

	if _, err := r.prefetch(r.target, p, newest); !errors.Is(err, target.ErrNoSpace) {
		r.t.Errorf("with a full file system: %v", err)
	}

	// A round of this QEMU would not save the image that the restore overwrites.
	if _, err := Halt(r.t.Context(), r.target, 0, func() error { return nil }); err == nil || !strings.Contains(err.Error(), "other disks") {
		r.t.Errorf("with another image in the definition: %v", err)
	}
}
