package clone

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/crc32c"
)

// writtenClone is a closed set with the clone "a", whose first half was written in two sessions.
type writtenClone struct {
	t     *testing.T
	dir   string
	pins  *pins
	base  *memory
	want  []byte
	older map[string][]byte // the files after the first session, by name
}

func newWrittenClone(t *testing.T) *writtenClone {
	w := &writtenClone{t: t, dir: filepath.Join(t.TempDir(), "clones"), pins: newPins(), base: newMemory(1, size)}
	w.want = bytes.Clone(w.base.b)

	for session, n := range []int{size / 4, size / 2} {
		s := w.open()
		if session == 0 {
			if _, err := s.Create(t.Context(), specOf("a", "v")); err != nil {
				t.Fatal(err)
			}
		}

		copy(w.want, bytes.Repeat([]byte{byte(0x11 * (session + 1))}, n))
		if err := s.Find("a").Device("v").WriteAt(w.want[:n], 0, true); err != nil {
			t.Fatal(err)
		}

		mustClose(t, s)
		if session == 0 {
			w.older = w.files()
		}
	}

	return w
}

func (w *writtenClone) open() *Set { return mustOpen(w.t, vfs.OS{}, w.dir, w.pins, w.base) }

func (w *writtenClone) files() map[string][]byte {
	entries, err := os.ReadDir(w.dir)
	files := map[string][]byte{}
	for i := 0; i < len(entries) && err == nil; i++ {
		files[entries[i].Name()], err = os.ReadFile(filepath.Join(w.dir, entries[i].Name()))
	}
	if err != nil {
		w.t.Fatal(err)
	}
	return files
}

// change replaces the content of the file with the suffix, or removes the file if f returns nil.
func (w *writtenClone) change(suffix string, f func(b, older []byte) []byte) {
	w.t.Helper()
	for name, b := range w.files() {
		if filepath.Ext(name) != suffix {
			continue
		}
		err := os.Remove(filepath.Join(w.dir, name))
		if b = f(b, w.older[name]); b != nil {
			err = errors.Join(err, os.WriteFile(filepath.Join(w.dir, name), b, 0o600))
		}
		if err != nil {
			w.t.Fatal(err)
		}
		return
	}

	w.t.Fatalf("no file ends in %s", suffix)
}

// unreadable returns the number of blocks that fail, and checks that all others are right, also
// where they count as holes.
func (w *writtenClone) unreadable(d *Device) (n int) {
	w.t.Helper()
	for off := int64(0); off < size; off += BlockBytes {
		want := w.want[off:min(off+BlockBytes, size)]
		got := make([]byte, len(want))
		if err := d.ReadAt(got, off); errors.As(err, new(*target.MediumError)) {
			n++
		} else if err != nil || !bytes.Equal(got, want) {
			w.t.Fatalf("wrong data at %d: %v", off, err)
		}
		if x, err := d.Extents(off, int64(len(want))); err == nil && x[0].Kind != target.Data && !leaf.IsZero(want[:x[0].Len]) {
			w.t.Fatalf("data at %d counts as a hole", off)
		}
	}

	return n
}

var damages = map[string]func(b, older []byte) []byte{
	"flip": func(b, _ []byte) []byte {
		at := len(b) / 4
		if len(b) > sumsStart+sumBytes {
			at = sumsStart + 1
		}
		b[at] ^= 1
		return b
	},
	"zero page": func(b, _ []byte) []byte {
		clear(b[min((len(b)-1)/BlockBytes, 1)*BlockBytes : min(len(b), 2*BlockBytes)])
		return b
	},
	"truncate": func(b, _ []byte) []byte { return b[:len(b)/4] },
	"delete":   func(_, _ []byte) []byte { return nil },
	"older":    func(_, older []byte) []byte { return older },
}

// TestDamageSweep damages each file of a clone in each way. Only damage to the data or to a
// checksum may cost anything, and the clone must then report it.
func TestDamageSweep(t *testing.T) {
	for name := range newWrittenClone(t).files() {
		suffix := filepath.Ext(name)
		for how, damage := range damages {
			t.Run(suffix+" "+how, func(t *testing.T) {
				w := newWrittenClone(t)
				w.change(suffix, damage)
				s := w.open()
				defer mustClose(t, s)

				c := s.Find("a")
				if err := s.Scrub(t.Context(), 0); err != nil || c == nil || w.pins.count() != 1 {
					t.Fatalf("clone %v with %d pins; scrub: %v", c, w.pins.count(), err)
				}

				reported := c.Fault() != nil
				lost := c.Err() != nil || w.unreadable(c.Device("v")) > 0
				want := suffix == dataSuffix || suffix == sumsSuffix && (how == "flip" || how == "zero page")
				if lost != want || reported != want {
					t.Errorf("data lost: %v, reported: %v (%v); want %v", lost, reported, c.Fault(), want)
				}
			})
		}
	}
}

// The backup of a map lacks the writes of a session that has crashed, so it must not replace the
// map.
func TestOutdatedMapBackupIsNotUsed(t *testing.T) {
	w := newWrittenClone(t)
	s := w.open()
	if err := s.Find("a").Device("v").WriteAt(make([]byte, BlockBytes), size/2/BlockBytes*BlockBytes+BlockBytes, true); err != nil {
		t.Fatal(err)
	}

	crashed := w.files()
	mustClose(t, s)
	for name, b := range crashed {
		w.change(filepath.Ext(name), func(_, _ []byte) []byte { return b })
	}

	w.change(mapSuffix, damages["flip"])
	s = w.open()
	defer mustClose(t, s)

	if err := s.Find("a").Err(); !errors.Is(err, ErrDamaged) {
		t.Errorf("%v, want ErrDamaged", err)
	}
}

func TestOverwriteRepairsDamagedBlock(t *testing.T) {
	w := newWrittenClone(t)
	w.change(dataSuffix, damages["flip"])
	s := w.open()
	defer mustClose(t, s)

	c, d := s.Find("a"), s.Find("a").Device("v")
	if n := w.unreadable(d); n != 1 || !errors.Is(c.Fault(), ErrDamaged) {
		t.Fatalf("%d unreadable blocks, want 1; fault: %v", n, c.Fault())
	}
	if err := d.WriteAt(w.want[:512], BlockBytes+1024, true); !errors.Is(err, target.ErrIO) {
		t.Errorf("a write of a part of the damaged block: %v, want %v", err, target.ErrIO)
	}
	if err := d.WriteAt(w.want[512:2*BlockBytes], 512, true); err != nil {
		t.Fatal(err)
	}
	if n := w.unreadable(d); n != 0 || c.Fault() != nil {
		t.Errorf("%d unreadable blocks after the overwrite; fault: %v", n, c.Fault())
	}
}

func TestDataOutlivesBothDescriptions(t *testing.T) {
	w := newWrittenClone(t)
	before := w.files()
	w.change(specSuffix, damages["delete"])
	w.change(copySuffix, damages["delete"])
	s := w.open()
	defer mustClose(t, s)

	if list := s.List(); len(list) != 1 || !errors.Is(list[0].Fault(), ErrDamaged) || len(w.files()) != len(before)-2 {
		t.Fatalf("%d clones and %d files; want one damaged clone and %d files", len(list), len(w.files()), len(before)-2)
	}
	if err := s.Delete(s.List()[0].Spec().Name); err != nil || len(w.files()) != 1 {
		t.Errorf("%d files after the deletion, want only the identity: %v", len(w.files()), err)
	}
}

// TestMapOfVersion1 opens a clone as the releases without checksums left it.
func TestMapOfVersion1(t *testing.T) {
	w := newWrittenClone(t)
	w.change(sumsSuffix, damages["delete"])
	w.change(copySuffix, damages["delete"])

	w.change(mapSuffix, func(b, _ []byte) []byte {
		b[7] = 1
		clear(b[68:76])
		binary.LittleEndian.PutUint32(b[76:], crc32c.Sum(b[:76]))
		return b
	})

	for want := range 2 {
		s := w.open()
		if n := w.unreadable(s.Find("a").Device("v")); n != want {
			t.Errorf("%d unreadable blocks, want %d", n, want)
		}
		mustClose(t, s)
		w.change(dataSuffix, damages["flip"])
	}
}

// TestIdleRegionIsCheckedAfterCrash copies the files of an open clone, as a crash would leave them.
func TestIdleRegionIsCheckedAfterCrash(t *testing.T) {
	w := newWrittenClone(t)
	s := w.open()
	d := s.Find("a").Device("v")
	if err := errors.Join(d.WriteAt(w.want[:BlockBytes], 0, true), d.over.checkpoint(false), d.over.checkpoint(false)); err != nil {
		t.Fatal(err)
	}

	crashed := w.files()
	mustClose(t, s)
	for name, b := range crashed {
		w.change(filepath.Ext(name), func(_, _ []byte) []byte { return b })
	}

	w.change(dataSuffix, damages["flip"])
	s = w.open()
	defer mustClose(t, s)

	if n := w.unreadable(s.Find("a").Device("v")); n != 1 {
		t.Errorf("%d unreadable blocks, want 1", n)
	}
}
