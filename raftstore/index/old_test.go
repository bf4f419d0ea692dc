package index

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestOverlappingRangeDeletions opens a log as builds before December 2026 leave it: for each
// forgotten point and volume, a range deletion that starts at the first list. The index keeps every
// point and holds none of these deletions in memory.
//
//weir:race-soak-only
func TestOverlappingRangeDeletions(t *testing.T) {
	fs := vfs.NewCrashableMem()
	old := openDB(t, fs)
	defer func() { _ = old.Close() }()

	fullMemtable(t, old)
	r := newRolling(t, old, 5)
	for range 30 {
		r.take()
	}

	for n := uint64(1); n <= 300; n++ {
		b := old.db.NewBatch()
		for _, v := range r.volumes {
			r.must(b.DeleteRange(changedKey(v.Number, 0, 0), changedKey(v.Number, min(n, 3), 0), nil))
		}
		r.must(b.Commit(pebble.NoSync))
	}

	r.must(old.Sync())

	db := openDB(t, fs.CrashClone(vfs.CrashCloneCfg{}))
	defer func() { _ = db.Close() }()

	if m := db.db.(pebbleDB).Metrics(); m.Levels[0].TablesFlushed != 0 {
		t.Errorf("%d tables were written from a memtable of the full size", m.Levels[0].TablesFlushed)
	}

	r.db = db
	for n := uint64(1); n <= r.number; n++ {
		if _, err := db.Points.Point(r.group, n); err != nil {
			t.Error(err)
		}
	}

	for range 30 {
		r.epoch()
	}

	for a, want := range r.now {
		rd, err := db.NewReader()
		r.must(err)
		var got Slot
		_, err = rd.Lookup(a.volume, a.slot, r.number, &got)
		r.must(err)
		r.must(rd.Close())
		if got != want {
			t.Errorf("slot %d of volume %d is %+v, want %+v", a.slot, a.volume, got, want)
		}
	}
}
