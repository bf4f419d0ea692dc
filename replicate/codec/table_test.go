package codec

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// newTestTable returns a table that may grow to limit bytes.
func newTestTable(limit int64) *table {
	t := newTable()
	t.allow(limit)
	return t
}

// As the table grows, old entries are found as reliably as new ones, memory stays proportional, and
// false matches stay rare.
func TestTableGrows(t *testing.T) {
	const all = 1 << 20
	x := newTestTable(64 << 20)
	rnd := rand.New(rand.NewPCG(11, 11))
	names := make([]uint64, 0, all)
	for n := 1 << 10; n <= all; n *= 4 {
		x.reach(uint(max(0, bitsFor(n)-leastReach)))
		for len(names) < n {
			names = append(names, rnd.Uint64())
			x.insert(names[len(names)-1], uint32(len(names)))
		}

		lost, wrong := 0, 0
		for i, h := range names {
			if !slices.Contains(x.lookup(h, nil), uint32(i+1)) {
				lost++
			}
			wrong += len(x.lookup(h+1, nil))
		}

		if lost > n/100 {
			t.Errorf("of %d entries %d are lost", n, lost)
		}
		if wrong > n/100 {
			t.Errorf("of %d questions for what is not there %d have an answer", n, wrong)
		}
		if room, used := x.size(); room > max(64*n, 1<<13) || used != n-lost {
			t.Errorf("%d entries: space for %d, %d used", n, room, used)
		}
	}
}

// bitsFor returns the number of bits needed for locations up to n.
func bitsFor(n int) (bits int) {
	for ; n > 0; n /= 2 {
		bits++
	}
	return bits
}

// TestLatestEntriesStay fills one bucket: the latest entries are found, the latest first, also when
// the table has grown.
func TestLatestEntriesStay(t *testing.T) {
	x := newTestTable(1 << 20)
	const h = 12345
	for loc := uint32(1); loc <= 10; loc++ {
		x.insert(h, loc)
	}

	x.insert(h, 8)

	for range x.bitsMax + 1 {
		if got := x.lookup(h, nil); !slices.Equal(got, []uint32{8, 10, 9, 7}) {
			t.Errorf("lookup gives %v", got)
		}
		if got := x.lookup(h+1, nil); len(got) > 0 {
			t.Errorf("another hash gives %v", got)
		}
		x.reach(x.parts[0].bits + 1)
	}
}

// TestIndexIsBounded overfills the index for volumes of many sizes.
func TestIndexIsBounded(t *testing.T) {
	rnd := rand.New(rand.NewPCG(12, 12))
	for size := int64(1 << 20); size <= 1<<50; size *= 8 {
		for _, own := range []int64{0, min(size/1024, 1<<20)} {
			o := Options{IndexBytes: own}
			o.setDefaults()
			bound := min(size/1000+32<<20, machineBytes()/8)
			if own > 0 {
				bound = max(own, minIndexBytes)
			}

			x := newIndex(o.indexBytes(size), size+size/4)
			if got := bytesOf(x.table.bitsMax); got > bound {
				t.Errorf("volumes of %d bytes, %d asked for: an index of up to %d bytes, bound %d", size, own, got, bound)
			}
			if own == 0 {
				continue
			}

			for range 2 * own / entryBytes {
				x.table.insert(rnd.Uint64(), x.location(volumeID(1), rnd.Int64N(size)))
			}

			if room, _ := x.table.size(); int64(room)*entryBytes > bound {
				t.Errorf("volumes of %d bytes: an index of %d bytes, bound %d", size, room*entryBytes, bound)
			}
		}
	}
}
