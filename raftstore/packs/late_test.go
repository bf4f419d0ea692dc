package packs

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/weirstor/weir/replicate/pack"
)

// Large packs are verified while they are written to their own file. One with a changed byte in any
// piece, a truncated one or one with the wrong ID is refused and leaves nothing behind. The correct
// pack is then accepted.
func TestCheckedWhileWritten(t *testing.T) {
	mem := vfs.NewMem()
	s := open(t, mem, Options{})
	payload := make([]byte, 3<<20)
	_, _ = rand.NewChaCha8([32]byte{7}).Read(payload)

	p := makePack(t, string(payload))
	for _, at := range []int{0, 20, 1 << 20, 2<<20 + 5, len(p.Bytes) - 1} {
		b := bytes.Clone(p.Bytes)
		b[at] ^= 4
		if err := s.Put(group, p.ID, b); !errors.Is(err, pack.ErrCorrupt) {
			t.Errorf("byte %d is changed: %v", at, err)
		}
	}

	if err := s.Put(group, p.ID, p.Bytes[:2<<20]); !errors.Is(err, pack.ErrCorrupt) {
		t.Errorf("cut off: %v", err)
	}
	if err := s.Put(group, makePack(t, "other").ID, p.Bytes); !errors.Is(err, pack.ErrCorrupt) {
		t.Errorf("another name: %v", err)
	}

	left, err := mem.List(s.path("tmp"))
	if n, size := s.Usage(); err != nil || n != 0 || size != 0 || len(left) != 0 || s.Has(p.ID) {
		t.Errorf("%d packs of %d bytes and the files %v are left, %v", n, size, left, err)
	}

	for range 2 {
		if err := s.Put(group, p.ID, p.Bytes); err != nil {
			t.Fatal(err)
		}
	}

	if err := s.Put(group, p.ID, p.Bytes[:2<<20]); !errors.Is(err, pack.ErrCorrupt) {
		t.Errorf("other bytes for a pack that is there: %v", err)
	}
	if b, err := s.Get(p.ID); err != nil || !bytes.Equal(b, p.Bytes) {
		t.Fatal(err)
	}
}
