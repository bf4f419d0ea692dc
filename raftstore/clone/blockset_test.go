package clone

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func blocksOf(blocks ...uint64) *blockSet {
	s := new(blockSet)
	for _, b := range blocks {
		s.add(b, 1)
	}
	return s
}

// TestBlockSet compares a set of short and long runs with a flag per block, near zero and where
// block numbers exceed 32 bits.
func TestBlockSet(t *testing.T) {
	const blocks = 12 * longRun
	for seed := range uint64(40) {
		rng, base := rand.New(rand.NewPCG(seed, 1)), seed%2*(1<<32-blocks/2)
		var s blockSet
		var want [blocks]bool
		for range 30 {
			first := rng.Uint64N(blocks)
			n := 1 + rng.Uint64N(min(blocks-first, []uint64{1, 40, 2 * longRun}[rng.IntN(3)]))
			s.add(base+first, n)

			for i := range n {
				want[first+i] = true
			}

			var got [blocks]bool
			count, end := uint64(0), uint64(0)
			s.each(func(first, n uint64) {
				if count > 0 && first <= end {
					t.Fatalf("seed %d: a run at %d after one up to %d", seed, first, end)
				}
				count, end = count+n, first+n
				for i := range n {
					got[first-base+i] = true
				}
			})

			if got != want || count != s.count() {
				t.Fatalf("seed %d: other blocks; %d of them, counted %d", seed, count, s.count())
			}

			for b := uint64(0); b < blocks; {
				limit := 1 + rng.Uint64N(blocks-b)
				in, n := s.run(base+b, limit)
				if n == 0 || n > limit || slices.Contains(want[b:b+n], !in) {
					t.Fatalf("seed %d: %v for %d blocks from %d, of at most %d", seed, in, n, b, limit)
				}
				b += n
			}
		}
	}
}
