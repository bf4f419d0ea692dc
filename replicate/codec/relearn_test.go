package codec

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// TestRelearned creates a new encoder for a volume with old content, as a restart does. Each epoch,
// however small, indexes a bounded part of it, and content in indexed parts is found.
func TestRelearned(t *testing.T) {
	const size, warm = 4 << 20, 1 << 20
	rnd := rand.New(rand.NewPCG(4, 4))
	old := make([]byte, size)
	fill(rnd, old[3<<20:3<<20+200<<10]) // in the last of four parts

	e := NewEncoder(Options{WarmBytes: warm})
	epoch := func(now []byte, x Extent) (wire int) {
		t.Helper()
		ch := []VolumeChange{{
			Volume:  volumeID(1),
			Size:    size,
			Extents: []Extent{x},
			Old:     memView(old),
			New:     memView(now),
		}}

		_, packs := encodeAll(t, e, ch)
		e.Accept()
		old = now

		for _, p := range packs {
			wire += len(p)
		}

		return wire
	}

	for i := range 4 {
		now := bytes.Clone(old)
		now[i*4096] = 1
		if wire := epoch(now, Extent{Off: int64(i * 4096), Len: 4096}); wire > 300 {
			t.Errorf("small epoch %d: %d bytes", i, wire)
		}
		if got, want := e.index.scanned[volumeID(1)], int64(i+1)*warm; got != want {
			t.Errorf("after %d epochs %d bytes were learned, want %d", i+1, got, want)
		}
	}

	now := bytes.Clone(old)
	copy(now[1<<20+777:], old[3<<20:3<<20+200<<10])
	if wire := epoch(now, Extent{Off: 1 << 20, Len: 204 << 10}); wire > 2000 {
		t.Errorf("a copy of what was there before the restart: %d bytes", wire)
	}
}
