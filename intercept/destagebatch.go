package intercept

import "time"

// Destaging a layer takes two syncs for each volume and up to two for the group, however little the
// layer holds. A host's flush may have to wait for each of them. Small writes also cost less in a
// larger layer: more of them overwrite each other, are adjacent, or share a page of the leaf table.
// While hosts keep writing, committed layers are therefore merged and destaged together, unless
// they hold large writes.
const (
	batchEpochs   = 4 // epoch intervals from one destage to the next
	batchTimeMax  = 10 * time.Second
	batchBytesMax = 4 << 20 // log space from which a layer of large writes is destaged at once
)

// batchDelay merges the oldest layers while they are committed and batchable. It returns how long
// to wait for more of them, or 0.
func (d *destager) batchDelay() time.Duration {
	if d.batchTime == 0 || d.burst.waiters.Load() > 0 {
		return 0
	}

	used, budget := d.log.Used()
	if used >= budget/4 || len(*d.shadows.chain.Load()) > 0 {
		return 0
	}

	free, known := d.writer.dir.freeOnBoth()
	d.logMayGrow = !known || free >= budget/2
	d.merger.mergeOldestIf(func(pair []*layer) bool { return d.batchable(pair[0]) && d.batchable(pair[1]) })

	layers := d.stacks.current.Load().layers
	if l := layers[0]; len(layers) < 2 || !d.batchable(l) || l.end == d.log.Watermark() {
		return 0
	}

	// A batchable successor is not merged yet if its epoch has been committed, but not released.
	if layers[0].end < d.ledger.committedEnd() && !d.batchable(layers[1]) {
		return 0
	}
	return max(0, d.batchTime-time.Since(d.began))
}

// batchable reports whether l may wait for later layers.
func (d *destager) batchable(l *layer) bool {
	if !l.complete.Load() || !d.gainsFromBatch(l) { // the log's lock must not be taken under that of the stacks
		return false
	}
	d.stacks.Lock()
	defer d.stacks.Unlock()
	return l.end <= d.ledger.committedEnd() && !l.busy && l.before == l.after && !d.stacks.rounds.keepsEnd(l)
}

// gainsFromBatch reports whether the complete layer l is small, or consists of small writes that
// the log can afford to keep.
func (d *destager) gainsFromBatch(l *layer) bool {
	bytes, records := d.logBytes(l), int64(l.end-l.first+1)
	smallWrites := bytes < records*largeWriteBytes
	return bytes < batchBytesMax || (smallWrites && d.logMayGrow && d.writer.dir.mode() == FullCopy)
}
