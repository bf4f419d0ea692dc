package intercept

import (
	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/wal"
)

const (
	runBytesMin      = 16 << 10  // what a disk could have written in the time that it takes to go elsewhere
	unsyncedBytesMax = 128 << 20 // bytes while nobody flushes: what the first flush may find, and the brake not know of

	// What a trickle gives the disk at a time. More makes flushes wait longer; less brings them nothing.
	trickleBytes = 2 * runBytesMin
	trickleSteps = 2 // whose leaves share a page of the table, or have one each
)

// writebackPacer decides how much of what the baseWriter has written to the files at hand goes to the disk at once, since a host's flush waits for
// all of that. While nobody flushes it is much, else a stride, and only a trickle if destaging has time to spare. Leaves count too: on a large
// volume each scattered block has its own page of them.
type writebackPacer struct {
	log  *wal.Log
	disk *fair.User

	stride   fair.Stride
	trickles bool  // in the step at hand
	bytes    int64 // that the disk was not given yet, a short run counting as runBytesLeast
	steps    int   // whose leaves it was not given yet
}

// begin makes ready for a layer.
func (o *writebackPacer) begin() { o.trickles, o.bytes, o.steps = false, 0, 0 }

// beginStep takes note of whether destaging has time to spare.
func (o *writebackPacer) beginStep(leisure bool) { o.trickles = leisure && o.disk.Flushing() }

// wrote follows a run of n bytes that was written to b.
func (o *writebackPacer) wrote(b *base, n int) error {
	if o.bytes += max(int64(n), runBytesMin); !o.trickles || o.bytes < trickleBytes {
		return nil
	}
	o.bytes = 0
	return latchSync(o.log, b.writeback())
}

// stored follows the leaves of a step.
func (o *writebackPacer) stored(b *base) error {
	if o.steps++; !o.trickles || o.steps < trickleSteps {
		return nil
	}
	o.steps = 0
	return latchSync(o.log, b.writebackLeaves())
}

// syncDue reports whether it is time to sync.
func (o *writebackPacer) syncDue() bool {
	return o.bytes >= unsyncedBytesMax || o.bytes >= o.stride.Bytes() && o.disk.Flushing()
}

// sync makes the content of b durable, and gives the disk its leaves.
func (o *writebackPacer) sync(b *base) error {
	err := o.disk.Sync(o.bytes, &o.stride, func() error {
		if err := b.sync(); err != nil {
			return err
		}
		return b.writebackLeaves()
	})
	o.bytes, o.steps = 0, 0
	return latchSync(o.log, err)
}
