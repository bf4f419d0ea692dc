package clone

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// flawedBase fails the reads that touch its first block or its last one, which is short, for as
// long as err is set.
type flawedBase struct {
	*memory
	err error
}

const lastBlock = size / BlockBytes * BlockBytes

func (b *flawedBase) ReadAt(p []byte, off int64) error {
	if b.err != nil && (off < BlockBytes || off+int64(len(p)) > lastBlock) {
		return b.err
	}
	return b.memory.ReadAt(p, off)
}

// openFilling opens a set with the clone c of base, and creates the clone if necessary.
func openFilling(t *testing.T, opt Options, base Base) (*Set, *Device) {
	t.Helper()
	opt.Dir, opt.Pins, opt.Base = dir, newPins(), func(ident.Point, Volume) Base { return base }
	s, err := Open(opt)
	if err == nil && s.Find("c") == nil {
		_, err = s.Create(t.Context(), specOf("c", "v"))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s, s.Find("c").Device("v")
}

func TestFillContinuesPastLostBlocks(t *testing.T) {
	fs, base := vfstest.NewMem(1), &flawedBase{&memory{make([]byte, size)}, target.ErrIO}
	fillRandom(rand.New(rand.NewPCG(1, 1)), base.b)
	s, d := openFilling(t, Options{FS: fs}, base)
	if err := d.Fill(t.Context(), nil); err == nil || len(d.Lost()) > 0 {
		t.Fatalf("with an unreachable point: %v; lost: %v", err, d.Lost())
	}

	base.err = &target.MediumError{Len: size, Err: ErrDamaged}
	if err := s.Fill(t.Context(), "c", nil); err != nil {
		t.Fatal(err)
	}

	s, d = openFilling(t, Options{FS: fs.AfterPowerLoss()}, base)
	want := bytes.Clone(base.b)
	copy(want[512:], "written by the host")

	if err := d.WriteAt(want[512:1024], 512, true); err != nil {
		t.Fatal(err)
	}
	if lost := (ranges.Set{{Len: BlockBytes}, {Off: lastBlock, Len: size - lastBlock}}); !d.Filled() || !slices.Equal(d.Lost(), lost) || !s.Needs(d.clone) {
		t.Fatalf("filled: %t; lost: %v; pinned: %t", d.Filled(), d.Lost(), s.Needs(d.clone))
	}

	for off, p := int64(0), make([]byte, 512); off < size; off += 512 {
		err, lost := d.ReadAt(p, off), off != 512 && (off < BlockBytes || off >= lastBlock)
		if isMediumError(err) != lost || !lost && !bytes.HasPrefix(want[off:], p) {
			t.Fatalf("the sector at %d is wrong: %v", off, err)
		}
	}

	base.err = nil // a replica has returned
	if err := s.Fill(t.Context(), "c", nil); err != nil || len(d.Lost()) > 0 || s.Needs(d.clone) || !bytes.Equal(contentOf(t, d), want) {
		t.Errorf("after the second fill: %v; lost: %v", err, d.Lost())
	}
}

func TestFillStopsAtTheReserve(t *testing.T) {
	space, base := reserve.Space{Size: 300 << 20, Free: 100 << 20}, newMemory(1, size)
	s, d := openFilling(t, Options{FS: vfstest.NewMem(1), Space: func(string) reserve.Space { return space }}, base)
	if err := s.Fill(t.Context(), "c", nil); !errors.Is(err, target.ErrNoSpace) {
		t.Fatal(err)
	}

	want := bytes.Clone(base.b)
	copy(want, "a host may use the reserve")
	err := d.WriteAt(want[:512], 0, true)
	space.Free += size

	if err := errors.Join(err, s.Fill(t.Context(), "c", nil)); err != nil || !d.Filled() || !bytes.Equal(contentOf(t, d), want) {
		t.Errorf("with free space: %v", err)
	}
}

// A fill does not count as a host's write, and a restart forgets neither.
func TestUnwritten(t *testing.T) {
	fs, base := vfstest.NewMem(1), &memory{make([]byte, size)}
	fillRandom(rand.New(rand.NewPCG(1, 1)), base.b)
	s, _ := openFilling(t, Options{FS: fs}, base)
	if err := errors.Join(s.Fill(t.Context(), "c", nil), s.Close()); err != nil {
		t.Fatal(err)
	}

	s, d := openFilling(t, Options{FS: fs}, base)
	if !s.Find("c").Unwritten() {
		t.Error("the fill counts as a write")
	}
	if err := d.WriteAt(make([]byte, 512), 0, true); err != nil || s.Find("c").Unwritten() {
		t.Errorf("a write is not noticed: %v", err)
	}
	if s, _ = openFilling(t, Options{FS: fs.AfterPowerLoss()}, base); s.Find("c").Unwritten() {
		t.Error("a crash has lost the write")
	}
}
