package replica

import (
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/tests/testenv"
)

// fillableDisk reports no free space while full is set.
type fillableDisk struct {
	vfs.FS
	full    atomic.Bool
	left    uint64 // free bytes while it is full
	refused atomic.Int64
}

func (d *fillableDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if d.full.Load() {
		d.refused.Add(1)
		return vfs.DiskUsage{AvailBytes: d.left}, nil
	}
	return vfs.DiskUsage{AvailBytes: 1 << 30}, nil
}

// A node on a full disk reports and keeps its newest point, and asks for no resync. Ingestion and
// compaction resume by themselves.
func TestWorkResumesAfterFullDisk(t *testing.T) {
	t.Parallel()
	src, disk := newSource(t, 23), &fillableDisk{FS: vfs.NewMem()}
	v := src.addVolume(1 << 20)
	n := newNode(t, disk, src, func(o *Options) { o.ReserveBytes = 1 << 20 })
	var stored *sourcePoint
	for _, size := range []int{1 << 20, 15 << 16} {
		v.write(0, src.random(size))
		stored = src.seal()
		n.Advance(stored.entry)
		n.wait(stored, false)
		n.seal()
	}

	disk.full.Store(true)
	n.Reconcile(src.group, kept([]*sourcePoint{stored}))
	testenv.Until(t, "compaction finds no space", func() bool { return disk.refused.Load() > 0 })
	v.write(0, src.random(4096))
	next := src.seal()
	n.Advance(next.entry)
	testenv.Until(t, "the group is stalled", func() bool { return n.MissingPoints(src.group).Stalled != nil })

	if m := n.MissingPoints(src.group); m.Stuck != nil || m.Stalled.Base.Number != stored.entry.Number || len(m.Needs) != 1 {
		t.Errorf("%+v, want it stalled at point %d", m, stored.entry.Number)
	}

	n.check(stored)

	disk.full.Store(false)
	n.wait(next, false)
	n.check(next)
	testenv.Until(t, "the first pack is compacted", func() bool { return n.Usage().PackBytes < 3<<19 })
}

// Expired points are freed although other writers have used up most of the reserve.
func TestExpiredPointsAreFreedInsideTheReserve(t *testing.T) {
	t.Parallel()
	const reserveBytes = 1 << 20
	src, disk := newSource(t, 24), &fillableDisk{FS: vfs.NewMem(), left: reserveBytes / 4}
	v := src.addVolume(1 << 20)
	n := newNode(t, disk, src, func(o *Options) { o.ReserveBytes = reserveBytes })
	var stored *sourcePoint
	for _, size := range []int{1 << 20, 15 << 16} {
		v.write(0, src.random(size))
		stored = src.seal()
		n.Advance(stored.entry)
		n.wait(stored, false)
		n.seal()
	}

	disk.full.Store(true)
	n.Reconcile(src.group, kept([]*sourcePoint{stored}))
	testenv.Until(t, "the first pack is compacted", func() bool { return n.Usage().PackBytes < 3<<19 })
	n.check(stored)
}
