package index

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Every start and new session lists a group's point numbers. That reads almost no point records,
// yet finds the points that a crash left partly forgotten.
func TestNumbersLeaveRecordsUnread(t *testing.T) {
	const points = 400
	db := openDB(t, vfs.NewMem())
	defer db.Close()

	r := newRolling(t, db, 256)
	var want []record
	for range points {
		r.take()
		want = append(want, record{number: r.number})
	}

	for _, n := range []uint64{1, 200, 201, points} {
		p, err := db.Points.Point(r.group, n)
		r.must(err)
		r.must(db.Points.beginForget(p))
		want[n-1].forgetting = true
	}

	r.must(db.Forget(r.group, 100, nil))
	want = slices.Delete(want, 99, 100)
	r.must(db.db.Flush())

	blocks := func() int64 {
		m := db.db.(pebbleDB).Metrics().BlockCache
		return m.Hits + m.Misses
	}

	before := blocks()
	got, err := db.Points.readRecords(r.group)
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("records are %v, want %v: %v", got, want, err)
	}
	if read := blocks() - before; read > points/8 {
		t.Errorf("%d blocks of the database were read for %d points", read, points)
	}
}
