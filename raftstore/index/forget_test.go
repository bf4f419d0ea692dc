package index

import (
	"bytes"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// rolling is a group that retains its newest points, plus the point numbered named, if any. Each
// epoch writes two slots of one volume.
type rolling struct {
	tb      testing.TB
	db      *DB
	group   ident.GroupID
	volumes []Volume
	now     map[at]Slot
	number  uint64
	named   uint64
}

const rollingKept = 24

func newRolling(tb testing.TB, db *DB, volumes int) *rolling {
	r := &rolling{tb: tb, db: db, group: ident.GroupID{UUID: ident.UUID{5}}, now: map[at]Slot{}}
	for i := range volumes {
		r.volumes = append(r.volumes, Volume{
			ID:     ident.VolumeID{UUID: ident.UUID{byte(i), 1}},
			Number: uint32(i + 1),
			Size:   1 << 30,
		})
	}
	return r
}

func (r *rolling) must(err error) {
	r.tb.Helper()
	if err != nil {
		r.tb.Fatal(err)
	}
}

// take ingests the next point.
func (r *rolling) take() {
	r.number++
	k, err := r.db.Begin(r.group, r.number)
	r.must(err)

	for _, slot := range []uint64{0, 1 + r.number%1000} { // one with a long history, one that is seldom written
		a := at{uint32(r.number%uint64(len(r.volumes))) + 1, slot}
		older := r.now[a]

		s := Slot{0: {
			Leaf: leaf.Leaf(r.number),
			Loc: Loc{Ref: storepack.Ref{
				Pack: uint32(1 + r.number/1000),
				At:   uint32(16 + r.number),
				Len:  99,
			}},
		}}

		r.must(k.PutSlot(a.volume, a.slot, &older, nil, &s))
		r.now[a] = s
	}

	r.must(k.Commit(&Point{
		Point:   ident.Point{Group: r.group, End: ident.Seq(r.number)},
		Number:  r.number,
		Volumes: r.volumes,
	}))
}

// epoch ingests a point and forgets the oldest one other than the named one.
func (r *rolling) epoch() {
	r.take()
	if old := int64(r.number) - rollingKept; old > 0 && uint64(old) != r.named {
		r.must(r.db.Forget(r.group, uint64(old), nil))
	}
}

// fullMemtable grows the database's memtables to full size, as after some hours of running.
func fullMemtable(tb testing.TB, db *DB) {
	big := make([]byte, memTableBytes*7/16)
	for range 5 {
		if err := db.db.Set([]byte{keyObjectUsed}, big, pebble.NoSync); err != nil {
			tb.Fatal(err)
		}
	}

	if err := db.db.Delete([]byte{keyObjectUsed}, pebble.NoSync); err != nil {
		tb.Fatal(err)
	}
	if got := db.db.(pebbleDB).Metrics().MemTable.Size; got < memTableBytes {
		tb.Fatalf("memtables take %d bytes", got)
	}
	if err := db.db.Flush(); err != nil {
		tb.Fatal(err)
	}
}

// The number of key comparisons per epoch is the same after thousands of forgotten points as at the
// start, even if an old point is kept.
//
//weir:race-soak-only
//weir:extra
func TestForgetLooksAtAsManyKeys(t *testing.T) {
	t.Run("all go", func(t *testing.T) { countKeys(t, 0) })
	t.Run("one stays", func(t *testing.T) { countKeys(t, 3) })
}

func countKeys(t *testing.T, named uint64) {
	var looked atomic.Int64
	was := comparer
	defer func() { comparer = was }()

	counting := *was
	counting.Compare = func(a, b []byte) int { looked.Add(1); return was.Compare(a, b) }
	counting.Equal = func(a, b []byte) bool { looked.Add(1); return bytes.Equal(a, b) }
	comparer = &counting
	db := openDB(t, vfs.NewMem())
	defer db.Close()

	fullMemtable(t, db)
	const window = 200
	r := newRolling(t, db, 5)
	r.named = named

	epochs := func() int64 {
		counts := make([]int64, window)
		for i := range counts {
			before := looked.Load()
			r.epoch()
			counts[i] = looked.Load() - before
		}
		slices.Sort(counts)
		return counts[window/2] // the median, because of occasional background work
	}

	for r.number < 2*rollingKept {
		r.epoch()
	}

	first, last := epochs(), int64(0)
	for r.number < 4000 && last <= 3*first {
		last = epochs()
	}

	t.Logf("keys compared for an epoch: %d at first, %d after %d points", first, last, r.number)
	if last > 3*first { // a lookup among more keys needs a few more comparisons
		t.Errorf("an epoch looks at %d keys in the beginning, and at %d after %d points", first, last, r.number)
	}
}

// BenchmarkForget forgets 20,000 points, and reports the cost per epoch for the first and the last
// thousand.
func BenchmarkForget(b *testing.B) {
	for b.Loop() {
		db := openDB(b, vfs.NewMem())
		fullMemtable(b, db)

		r := newRolling(b, db, 25)
		thousand := func() float64 {
			began := time.Now()
			for range 1000 {
				r.epoch()
			}
			return float64(time.Since(began).Microseconds()) / 1000
		}

		b.ReportMetric(thousand(), "µs/first")
		for r.number < 19000 {
			r.epoch()
		}

		b.ReportMetric(thousand(), "µs/last")
		if err := db.Close(); err != nil {
			b.Fatal(err)
		}
	}
}
