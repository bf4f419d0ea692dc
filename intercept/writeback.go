package intercept

import (
	"github.com/klauspost/compress/s2"

	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

const (
	runBytesMin      = 16 << 10  // bytes that a disk could write in the time of one seek
	unsyncedBytesMax = 128 << 20 // limit while no host flushes; bounds the first flush and the backlog unknown to the throttle

	// trickleBytes is the amount that is submitted at a time when trickling. More would delay
	// flushes, and less would not speed them up.
	trickleBytes = 2 * runBytesMin
	trickleSteps = 2 // steps per writeback of leaves; their leaves take one or two pages of the table

	// trickleRunsMax is the most runs that a layer can trickle in those amounts before the next one
	// is due. A layer with more runs submits a multiple, because each writeback waits for the disk.
	trickleRunsMax = 2048
)

// writebackPacer limits how much of the baseWriter's dirty data is submitted to the disk at once,
// because a host's flush has to wait for all of it. While no host flushes, the limit is large.
// Otherwise it is one fair.SyncSizer, or only a trickle if destaging has time to spare. Leaves
// count too, because on a large volume each scattered block dirties its own page of the leaf table.
type writebackPacer struct {
	log  *wal.Log
	disk *fair.User

	stride   fair.SyncSizer
	scale    int   // factor for trickleBytes and trickleSteps
	trickles bool  // the current step is trickled
	bytes    int64 // bytes not submitted yet; a short run counts as runBytesMin
	steps    int   // steps whose leaves are not submitted yet
}

// begin resets the pacer for a new layer with the given number of runs.
func (o *writebackPacer) begin(runs int) {
	o.scale = 1 + runs/trickleRunsMax
	o.trickles = false
	o.bytes, o.steps = 0, 0
}

// beginStep decides whether to trickle the next step, given whether destaging has time to spare.
func (o *writebackPacer) beginStep(leisure bool) { o.trickles = leisure && o.disk.Flushing() }

// wrote is called after a run of n bytes was written to b.
func (o *writebackPacer) wrote(b *base, n int) error {
	o.bytes += max(int64(n), runBytesMin)
	if !o.trickles || o.bytes < int64(o.scale)*trickleBytes {
		return nil
	}
	o.bytes = 0
	return latchSync(o.log, b.writeback())
}

// stored is called after the leaves of a step were stored.
func (o *writebackPacer) stored(b *base) error {
	o.steps++
	if !o.trickles || o.steps < o.scale*trickleSteps {
		return nil
	}
	o.steps = 0
	return latchSync(o.log, b.writebackLeaves())
}

// syncDue reports whether it is time to sync.
func (o *writebackPacer) syncDue() bool {
	return o.bytes >= unsyncedBytesMax || o.bytes >= o.stride.Bytes() && o.disk.Flushing()
}

// sync makes the content of b durable and writes back its leaves.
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

const (
	evictLayerBytesMin = 32 << 20  // large writes that a layer needs for eviction to apply
	evictRunBytesMin   = 256 << 10 // shortest run to evict, and distance between the blocks sampled for compressibility
)

// cacheEvictor drops data from the page cache once it is on the disk, because allocating new pages
// costs several times the CPU time of reusing them. It applies only to incompressible data that a
// burst of large writes has put into an empty part of a base. Overwritten data stays cached,
// because it may be overwritten again and is then read for comparison. Compressible data stays too,
// because packaging copies from it and would have to wait for a disk that is busy writing. Only the
// baseWriter uses it.
type cacheEvictor struct {
	on   bool           // eviction applies to the current layer
	runs []target.Range // adjacent runs are joined, because Linux keeps a large page that a range covers only in part
}

// note considers for eviction whole blocks that are about to be written to b.
func (p *cacheEvictor) note(b *base, content []byte, off int64) {
	if !p.on || len(content) < evictRunBytesMin || compresses(content) {
		return
	}

	end := off + int64(len(content))
	if data, err := b.dataFrom(off, end); err != nil || data < end {
		return // an error only keeps them cached
	}

	if n := len(p.runs); n > 0 && p.runs[n-1].End() == off {
		p.runs[n-1].Len += end - off
	} else {
		p.runs = append(p.runs, target.Range{Off: off, Len: end - off})
	}
}

func compresses(blocks []byte) bool {
	for at := 0; at < len(blocks); at += evictRunBytesMin {
		if s2.EstimateBlockSize(blocks[at:at+leaf.BlockSize]) >= 0 {
			return true
		}
	}
	return false
}

// drop evicts the recorded runs. They must all belong to b, which must have been synced.
func (p *cacheEvictor) drop(b *base) {
	for _, r := range p.runs {
		b.file.Drop(r.Off, r.Len)
	}
	p.runs = p.runs[:0]
}
