package storepack

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
)

// versions returns a random block, and the same block after an insertion.
func versions() (base, next []byte) {
	base = make([]byte, leaf.BlockSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(base)
	return base, slices.Concat(base[:1000], []byte("inserted"), base[1000:])[:leaf.BlockSize]
}

// storedDeltaFrame returns the frame of the fixture, which has the delta between the two versions.
func storedDeltaFrame(tb testing.TB) pack.Frame {
	b, err := os.ReadFile("testdata/delta.frame")
	if err != nil {
		tb.Fatal(err)
	}
	frame, err := pack.ParseFrame(b, 0)
	if err != nil {
		tb.Fatal(err)
	}
	return frame
}

func TestStoredDelta(t *testing.T) {
	base, want := versions()
	stored := storedDeltaFrame(t)
	f, err := DecodeFrame(stored.Type, stored.Payload)
	if err != nil || f.Deltas[0].Base != (leaf.Key{}).Of(base) {
		t.Fatalf("got %+v, %v", f, err)
	}

	got := make([]byte, leaf.BlockSize)
	if err := ApplyDelta(got, base, f.Block(0), f.Blocks[0].Leaf, nil); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the block differs: %v", err)
	}
	if err := ApplyDelta(got, want, f.Block(0), f.Blocks[0].Leaf, nil); !errors.Is(err, ErrDamaged) {
		t.Errorf("with another base: %v", err)
	}
	if _, err := new(Head).parse(stored.Payload); !errors.Is(err, ErrFrame) || checkLeaves(f, nil) == nil {
		t.Errorf("a bulk pack or an object may have deltas: %v", err)
	}
}

func FuzzDelta(f *testing.F) {
	base, _ := versions()
	f.Add(storedDeltaFrame(f).Payload)

	f.Fuzz(func(t *testing.T, payload []byte) {
		frame, err := DecodeFrame(TypeRaw, payload)
		if err != nil {
			return
		}
		got := make([]byte, leaf.BlockSize)
		for i := range frame.Deltas {
			if err := ApplyDelta(got, base, frame.Block(i), frame.Blocks[i].Leaf, nil); err != nil && !errors.Is(err, ErrDamaged) {
				t.Fatal(err)
			}
		}
	})
}
