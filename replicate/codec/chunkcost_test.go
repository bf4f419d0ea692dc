package codec

import (
	"context"
	"math/rand/v2"
	"testing"

	"github.com/weirstor/weir/replicate/pack"
)

// TestSpent packages two epochs at one location and one at another. Their cost is reported by
// location, and only for accepted epochs.
func TestSpent(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	old, now := make([]byte, 1<<20), make([]byte, 1<<20)
	e := NewEncoder(Options{})
	epoch := func(off, n int, accept bool) (wire int64) {
		t.Helper()
		fill(rnd, now[off:off+n])

		ch := []VolumeChange{{
			Volume:  volumeID(1),
			Size:    1 << 20,
			Old:     memView(old),
			New:     memView(now),
			Extents: []Extent{{Off: int64(off), Len: int64(n)}},
		}}

		if _, err := e.Encode(context.Background(), ch, func(p pack.Pack) error { wire += int64(len(p.Bytes)); return nil }); err != nil {
			t.Fatal(err)
		}

		if accept {
			e.Accept()
			copy(old, now)
		}

		return wire
	}

	dear := epoch(65536, 16384, true) + epoch(65536, 16384, true)
	cheap := epoch(0, 4096, true)
	epoch(262144, 4096, false)
	e.Forget()

	list, rest := e.ChunkCosts(volumeID(1))
	if len(list) != 2 || rest != (ChunkCost{}) {
		t.Fatalf("spent %+v, and %+v elsewhere; want two places", list, rest)
	}
	if s := list[0]; s.Off != 0 || s.Len != 4096 || s.Changed < 4000 || s.Wire < 4096 || s.Wire > cheap {
		t.Errorf("one epoch of %d bytes on the wire: %+v", cheap, s)
	}
	if s := list[1]; s.Off != 65536 || s.Len != 16384 || s.Changed < 32000 || s.Wire < 32768 || s.Wire > dear {
		t.Errorf("two epochs of %d bytes on the wire: %+v", dear, s)
	}
	if list, _ := e.ChunkCosts(volumeID(2)); list != nil {
		t.Errorf("another volume spent %+v", list)
	}
}

// TestSpentIsBounded adds more locations than are tracked separately. The most expensive ones stay,
// and the total is preserved.
func TestSpentIsBounded(t *testing.T) {
	a := newAccount()
	var want int64
	for i := range int64(spentMax + 5000) {
		wire := i % 1000
		if i == 7 {
			wire = 1 << 40
		}
		want += wire
		a.add([]spending{{spentKey{volume: volumeID(1), off: i * 4096, len: 4096}, spentSum{1, wire}}})
	}

	list, rest := a.of(volumeID(1))
	sum, changed := rest.Wire, rest.Changed
	for _, s := range list {
		sum, changed = sum+s.Wire, changed+s.Changed
	}

	if sum != want || changed != spentMax+5000 || len(list) > spentMax {
		t.Errorf("%d places, %d wire bytes, %d changed; want at most %d, %d, %d", len(list), sum, changed, spentMax, want, spentMax+5000)
	}

	for _, s := range list {
		if s.Wire == 1<<40 {
			return
		}
	}

	t.Error("the dearest place was given up")
}
