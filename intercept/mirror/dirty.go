package mirror

import (
	"math"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"
)

// unitBytes is the resolution of the dirty map. The map takes at most 2 MiB of memory per TiB of a
// file.
const unitBytes = 64 << 10

// changes is a set of ranges of a file. An empty set still means that the file's length or
// allocation may have changed.
type changes struct {
	units      roaring.Bitmap
	tail       int64 // everything from this offset on belongs to the set
	syncFailed bool  // the primary's page cache may hold data that its disk lacks
	number     uint64
}

func newChanges() *changes { return &changes{tail: math.MaxInt64} }

func (c *changes) add(other *changes) {
	c.units.Or(&other.units)
	c.tail, c.syncFailed = min(c.tail, other.tail), c.syncFailed || other.syncFailed
}

// spans yields the ranges of the set below size, in order and aligned to blocks.
func (c *changes) spans(size int64) func(yield func(span) bool) {
	return func(yield func(span) bool) {
		size, tail := alignUp(size), alignDown(c.tail)
		var run span
		for it := c.units.Iterator(); it.HasNext(); {
			off := int64(it.Next()) * unitBytes
			if off >= min(size, tail) {
				break
			}
			if off != run.end {
				if run.off < run.end && !yield(run) {
					return
				}
				run.off = off
			}
			run.end = min(off+unitBytes, size, tail)
		}

		if (run.off == run.end || yield(run)) && tail < size {
			yield(span{tail, size})
		}
	}
}

// dirtyMap holds the changes to a file that are not known to be durable on both disks. Everywhere
// else the two copies are equal, even if the secondary has lost power.
type dirtyMap struct {
	mu      sync.Mutex
	recent  *changes   // made after the last sync began; nil if there are none
	syncing []*changes // made before the syncs that have not succeeded, oldest first
	syncs   uint64
}

func (d *dirtyMap) recentLocked() *changes {
	if d.recent == nil {
		d.recent = newChanges()
	}
	return d.recent
}

// mark adds n bytes at off.
func (d *dirtyMap) mark(off, n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()

	c := d.recentLocked()
	if off < 0 || n <= 0 {
		return
	}

	switch first, last := uint64(off)/unitBytes, (uint64(off)+uint64(n)-1)/unitBytes; {
	case last > math.MaxUint32:
		c.tail = min(c.tail, off)
	case first == last:
		c.units.Add(uint32(first))
	default:
		c.units.AddRange(first, last+1)
	}
}

// markFrom adds everything from off on.
func (d *dirtyMap) markFrom(off int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.recentLocked()
	c.tail = min(c.tail, max(0, off))
}

// markSyncFailed adds the whole file, because a failed sync leaves its state unknown.
func (d *dirtyMap) markSyncFailed() {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.recentLocked()
	c.tail, c.syncFailed = 0, true
}

// beginSync returns the number to pass to endSync if the sync succeeds on both disks.
func (d *dirtyMap) beginSync() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.syncs++
	if d.recent != nil {
		d.recent.number = d.syncs
		d.syncing, d.recent = append(d.syncing, d.recent), nil
	}
	return d.syncs
}

// endSync removes the changes that were made before the sync began.
func (d *dirtyMap) endSync(number uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.syncing = slices.DeleteFunc(d.syncing, func(c *changes) bool { return c.number <= number })
}

func (d *dirtyMap) clean() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.recent == nil && len(d.syncing) == 0
}

func (d *dirtyMap) reset() { d.endSync(d.beginSync()) }

// snapshot returns a copy of all changes, or nil if there are none.
func (d *dirtyMap) snapshot() *changes {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.recent == nil && len(d.syncing) == 0 {
		return nil
	}

	all := newChanges()
	for _, c := range d.syncing {
		all.add(c)
	}

	if d.recent != nil {
		all.add(d.recent)
	}
	return all
}

// bytes returns the size of the marked units. A unit that is also part of a running sync counts
// twice.
func (d *dirtyMap) bytes() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	var units uint64
	for _, c := range d.syncing {
		units += c.units.GetCardinality()
	}
	if d.recent != nil {
		units += d.recent.units.GetCardinality()
	}
	return int64(units) * unitBytes
}
