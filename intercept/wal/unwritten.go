package wal

import (
	"sync"

	"github.com/weirstor/weir/intercept/vfs"
)

const (
	zeroAheadBytes    = 256 << 10
	zeroAheadBatchMax = 32 << 10 // for a larger batch, writing the blocks twice costs more than it saves
)

// unwrittenTail is the end of a file that is allocated, but has never been written. Files that are
// created during a burst have one, because they are not filled with zeroes. A sync of new blocks
// there must also write the file system's metadata, which about doubles its time. Small synced
// writes therefore put zeroes ahead of themselves, so that one sync pays for many.
type unwrittenTail struct {
	mu   sync.Mutex // held while zeroes are written, so that they cannot overwrite a later batch
	from int64      // no write has been started at or after this offset
}

// claim must be called before a write to f that ends at end. If that write reaches into the tail,
// claim fills the file with zeroes from end to zeroTo. t may be nil.
func (t *unwrittenTail) claim(f vfs.File, end, zeroTo int64) error {
	if t == nil {
		return nil
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	if end <= t.from {
		return nil
	}

	t.from = max(end, zeroTo)
	for off := end; off < zeroTo; off += int64(len(zeroes)) {
		if _, err := f.WriteAt(zeroes[:min(int64(len(zeroes)), zeroTo-off)], off); err != nil {
			return err
		}
	}

	return nil
}

// zeroToLocked returns the offset up to which b, the newest batch, may write zeroes. It is 0 unless
// b is small and directly follows a sync. The zeroes stay within the part of the file that
// Log.shrink keeps.
func (l *Log) zeroToLocked(b *Batch) int64 {
	if b.need > zeroAheadBatchMax || b.Control || b.Records[0].Synced+1 != b.First() {
		return 0
	}
	return min(align(l.mu.off, PageBytes)+min(zeroAheadBytes, l.opt.ShortBytes), b.seg.room)
}
