package disk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// thin is one point of a large volume with only a few blocks.
type thin struct {
	*moment
	size   int64
	blocks []uint64 // ascending
	before *thin
}

var thinBlock = bytes.Repeat([]byte{7}, leaf.BlockSize)

func (v *thin) Newest(...uint64) (Content, error) { return v, nil }
func (v *thin) Size() int64                       { return v.size }

func (v *thin) At(p ident.Point) (Content, error) {
	if p != v.point {
		return v.before, nil
	}
	return v, nil
}

func (v *thin) Changed(_, _ Content, f func(first, count uint64) error) (err error) {
	for _, b := range v.blocks {
		err = errors.Join(err, f(b, 1))
	}
	return err
}

func (v *thin) ReadAt(p []byte, off int64) error {
	clear(p)
	for _, b := range v.blocks {
		if at := int64(b)*leaf.BlockSize - off; at >= 0 && at < int64(len(p)) {
			copy(p[at:], thinBlock)
		}
	}
	return nil
}

func (v *thin) Blocks(first uint64, out []BlockInfo) error {
	clear(out)
	for _, b := range v.blocks {
		if b >= first && b-first < uint64(len(out)) {
			out[b-first].Leaf = leaf.Key{}.Of(thinBlock)
		}
	}
	return nil
}

// rationed is a Backing with a budget for the total bytes read or zeroed.
type rationed struct {
	Backing
	left   int64
	blanks int
}

func (r *rationed) take(n int64, do func() error) error {
	if r.left -= n; r.left < 0 {
		return errors.New("more of the disk is touched than is written")
	}
	return do()
}

func (r *rationed) ReadAt(p []byte, off int64) error {
	return r.take(int64(len(p)), func() error { return r.Backing.ReadAt(p, off) })
}

func (r *rationed) Zero(off, n int64) error {
	return r.take(n, func() error { return r.Backing.Zero(off, n) })
}

func (r *rationed) blank(off, n int64) bool {
	r.blanks++
	return r.Backing.(blanker).blank(off, n)
}

func rationedDisk(t *testing.T, h *history, spec Spec, ration int64) (*Disk, *rationed) {
	r := &rationed{left: ration}
	spec.ID, spec.Group, spec.Volume = ident.UUID{5}, h.group, h.volume

	d, err := New(spec, Options{
		Dir: t.TempDir(),
		OpenBacking: func(ctx context.Context, s Spec, isNew bool) (_ Backing, created bool, err error) {
			r.Backing, created, err = OpenBacking(ctx, s, isNew)
			return r, created, err
		},
	})
	succeeds(t, err)
	t.Cleanup(func() { succeeds(t, d.Close()) })

	succeeds(t, d.Open(t.Context()))
	return d, r
}

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestThinExport adopts, grows and verifies a 4 TiB export while touching only a few MiB, and
// detects foreign data in its holes.
func TestThinExport(t *testing.T) {
	testenv.Need(t, "qemu-nbd", "qemu-img")
	const size = 4 << 40
	h, port := newHistory(1), freePort(t)
	t.Cleanup(serveQcow2(t, filepath.Join(t.TempDir(), "disk.qcow2"), size, port))

	d, r := rationedDisk(t, h, Spec{Kind: NBD, Place: fmt.Sprintf("nbd://127.0.0.1:%d/disk", port)}, 8<<20)
	v := &thin{moment: h.add(nil), size: size / 2, blocks: []uint64{0, 1 << 28}}
	succeeds(t, d.Follow(t.Context(), v))
	succeeds(t, r.WriteAt(thinBlock, 3<<40)) // beyond the volume: erased when the volume grows
	v = &thin{moment: h.add(nil), size: size, blocks: []uint64{0, 1 << 28, 1<<30 - 1}, before: v}
	succeeds(t, d.Follow(t.Context(), v))
	succeeds(t, r.WriteAt(thinBlock, 5<<39))
	succeeds(t, r.Zero(1<<40, 64<<10))
	report, err := d.Verify(t.Context(), v)
	succeeds(t, err)

	if want := []target.Extent{{Off: 1 << 40, Len: leaf.BlockSize}, {Off: 5 << 39, Len: leaf.BlockSize}}; !slices.Equal(report.Differences, want) {
		t.Fatalf("differences %v, want %v", report.Differences, want)
	}
}

// TestThinDevice adopts a used 4 TiB device. Policy resync reads only the point's blocks and zeroes
// the rest. Policy refuse changes nothing.
func TestThinDevice(t *testing.T) {
	testenv.NeedRoot(t, "use loop devices")
	const size = 4 << 40
	f, err := os.Create(filepath.Join(t.TempDir(), "device"))
	succeeds(t, err)
	succeeds(t, errors.Join(f.Truncate(size), f.Close()))

	out, err := exec.Command("losetup", "--find", "--show", f.Name()).Output()
	if err != nil {
		testenv.Missing(t, "needs a loop device: %v", err)
	}

	device := strings.TrimSpace(string(out))
	t.Cleanup(func() { succeeds(t, exec.Command("losetup", "--detach", device).Run()) })

	h := newHistory(1)
	v := &thin{moment: h.add(nil), size: size - 1<<20, blocks: []uint64{300, 1 << 28}}
	used, old := []int64{0, 300 << 12, 301 << 12, 2 << 20, 1<<40 - 4096, 3 << 40, v.size - 4096, v.size}, bytes.Repeat([]byte{9}, 4096)
	for _, policy := range []Policy{Refuse, Resync} {
		d, r := rationedDisk(t, h, Spec{Kind: Block, Place: device, Policy: policy}, 3<<20)
		for _, off := range used {
			succeeds(t, r.WriteAt(old, off))
		}

		if err := d.Follow(t.Context(), v); (err == nil) != (policy == Resync) || r.blanks > 100 {
			t.Fatalf("%s: %v, after %d calls to blank", policy, err, r.blanks)
		}

		for _, off := range used {
			got, want := make([]byte, 4096), bytes.Clone(old)
			if policy == Resync && off < v.size {
				succeeds(t, v.ReadAt(want, off))
			}
			if succeeds(t, r.Backing.ReadAt(got, off)); !bytes.Equal(got, want) {
				t.Errorf("%s: %d at %d, want %d", policy, got[0], off, want[0])
			}
		}

		succeeds(t, d.Close())
	}
}

// New content is written into holes without reading them, but foreign data there is still a
// conflict.
func TestHolesAreNotRead(t *testing.T) {
	h := newHistory(1)
	d, r := rationedDisk(t, h, Spec{Kind: Raw, Place: filepath.Join(t.TempDir(), "disk")}, 0)
	content := make([]byte, 3<<20)
	fill := func(mib int) error {
		copy(content[mib<<20:], bytes.Repeat(thinBlock, 256))
		h.add(content)
		return d.Follow(t.Context(), h)
	}

	succeeds(t, errors.Join(fill(0), fill(1)))
	r.left = 1 << 20
	succeeds(t, r.WriteAt([]byte{1}, 3<<20-1))

	if err := fill(2); !errors.Is(err, ErrConflict) {
		t.Fatalf("got %v, want a conflict", err)
	}
}
