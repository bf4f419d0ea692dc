package target

import (
	"math/rand/v2"
	"testing"
)

// patchy has data in the listed units, and counts the requests to it.
type patchy struct {
	size   int64
	data   map[int64]bool // units of patchUnit
	asked  int
	coarse bool // reports everything after the first data as data
}

const patchUnit = 1 << 20

func (p *patchy) Size() int64 { return p.size }

func (p *patchy) Extents(off, n int64) (out []Extent, _ error) {
	p.asked++
	if len(p.data) == 0 {
		return []Extent{{Off: off, Len: n, Kind: Hole}}, nil
	}

	for end := off + n; off < end; {
		stop := min(end, (off/patchUnit+1)*patchUnit)
		kind := Hole
		if p.data[off/patchUnit] {
			kind = Data
			if p.coarse {
				stop = end
			}
		}

		if last := len(out) - 1; last >= 0 && out[last].Kind == kind {
			out[last].Len += stop - off
		} else {
			out = append(out, Extent{Off: off, Len: stop - off, Kind: kind})
		}

		off = stop
	}

	return out, nil
}

// TestContent compares the ranges that Content finds with both sides, unit by unit.
func TestContent(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		sides := [2]*patchy{}
		for i := range sides {
			sides[i] = &patchy{size: (1 + rng.Int64N(60)) * patchUnit, data: map[int64]bool{}, coarse: seed%7 == 0}
			for range rng.IntN(12) {
				sides[i].data[rng.Int64N(sides[i].size/patchUnit)] = true
			}
		}

		size := max(sides[0].size, sides[1].size)
		from := rng.Int64N(size/patchUnit) * patchUnit
		found, at := map[int64]bool{}, from
		most := (1 + rng.Int64N(4)) * patchUnit / 2
		err := Content(from, size-from, most, func(off, n int64) error {
			if off < at || n <= 0 || n > most || off+n > size {
				t.Fatalf("seed %d: %d+%d behind %d, at most %d of %d", seed, off, n, at, most, size)
			}
			for at = off; at < off+n; at = (at/patchUnit + 1) * patchUnit {
				found[at/patchUnit] = true
			}
			at = off + n
			return nil
		}, sides[0], sides[1])
		if err != nil {
			t.Fatal(err)
		}

		for u := from / patchUnit; u < size/patchUnit; u++ {
			want := false
			for _, s := range sides {
				want = want || s.data[u] && u < s.size/patchUnit
			}
			if want && !found[u] || !want && found[u] && !sides[0].coarse {
				t.Fatalf("seed %d: unit %d holds something: %v, found %v", seed, u, want, found[u])
			}
		}
	}
}

// TestContentOfNothing skips 64 TiB of holes in a few steps.
func TestContentOfNothing(t *testing.T) {
	a, b := &patchy{size: 64 << 40}, &patchy{size: 64 << 40}
	if err := Content(0, 64<<40, 1<<20, func(off, n int64) error { t.Errorf("%d+%d", off, n); return nil }, a, b); err != nil {
		t.Fatal(err)
	}
	if a.asked+b.asked > 2*80 {
		t.Errorf("asked %d times", a.asked+b.asked)
	}
}
