package extent

import (
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/wal"
	"pgregory.net/rapid"
)

// TestLongZeroes inserts data and zero ranges that cover whole shards, in any order. Every kind of
// lookup must return the newest entry.
func TestLongZeroes(t *testing.T) {
	const unit, units = int64(shardBytes / 4), 60
	rapid.Check(t, func(t *rapid.T) {
		a := NewActive()
		var newest [units]wal.Pos
		zero := map[wal.Pos]bool{}
		for _, i := range rapid.Permutation(seqs(rapid.IntRange(0, 30).Draw(t, "inserts"))).Draw(t, "order") {
			off := rapid.Int64Range(0, units-1).Draw(t, "off")
			n := rapid.Int64Range(1, min(units-off, rapid.SampledFrom([]int64{2, units}).Draw(t, "scale"))).Draw(t, "n")
			e := Entry{Pos: wal.Pos(i + 1)}
			if zero[e.Pos] = rapid.Bool().Draw(t, "zero"); !zero[e.Pos] {
				e.Payload = uint32(n * unit)
			}
			a.Insert(e, off*unit, n*unit)
			for u := off; u < off+n; u++ {
				newest[u] = max(newest[u], e.Pos)
			}
		}

		from := rapid.Int64Range(0, units-1).Draw(t, "from")
		to := rapid.Int64Range(from, units).Draw(t, "to")
		check := func(how string, list []Entry) {
			var got [units]wal.Pos
			at := from * unit
			for _, e := range list {
				if e.Off < at || e.End() > to*unit || e.Zero() != zero[e.Pos] {
					t.Fatalf("%s: entry %+v is out of order, or of another kind", how, e)
				}
				for at = e.Off; at < e.End(); at += unit {
					got[at/unit] = e.Pos
				}
			}

			if !slices.Equal(got[from:to], newest[from:to]) {
				t.Fatalf("%s of %d to %d: %v, want %v", how, from, to, got[from:to], newest[from:to])
			}
		}

		sealed := a.Seal()
		for how, m := range map[string]Map{"active": a, "sealed": sealed} {
			check(how, m.Append(nil, from*unit, to*unit))
			var list []Entry
			for at := from * unit; ; {
				e, ok := m.First(at, to*unit)
				if !ok {
					break
				}
				list, at = append(list, e), e.End()
			}
			check(how+", one after the other", list)
		}
	})
}

// TestDiscardIsFewEntries discards 64 TiB, 1 GiB at a time as a host does, beside a few writes.
func TestDiscardIsFewEntries(t *testing.T) {
	a := NewActive()
	const size = 64 << 40
	a.Insert(Entry{Pos: 1, Payload: 4096}, size/2, 4096)

	for off := int64(0); off < size; off += 1 << 30 {
		a.Insert(Entry{Pos: wal.Pos(off + 2)}, off, 1<<30)
	}

	a.Insert(Entry{Pos: size + 2, Payload: 4096}, size/3, 4096)
	if n := len(a.shards); n > 2 {
		t.Errorf("%d shards", n)
	}
	if n := a.Seal().Len(); n != size>>30+2 {
		t.Errorf("%d entries", n)
	}
	if e, ok := a.First(size/2, size); !ok || !e.Zero() {
		t.Errorf("what was written before is there: %+v", e)
	}
}
