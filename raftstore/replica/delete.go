package replica

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/target/backoff"
)

// gcOptions configure garbage collection. The fields have the meaning that they have in replica.Options.
type gcOptions struct {
	CompactBytesPerSec int64
	RepackAfter        time.Duration
	LingerBytes        int64
}

// deleter deletes the store packs that have no live block. The Set owns it; whoever has made blocks die or move calls it. It calls
// nothing but the stores, and guards the packs that linger.
type deleter struct {
	s   *stores
	opt gcOptions

	mu        sync.Mutex
	lingering lingering
}

// newDeleter returns a Deleter for the packs of s.
func newDeleter(s *stores, opt gcOptions) *deleter { return &deleter{s: s, opt: opt} }

// deleteDead deletes store packs without a live block. What the packs were deleted for is made durable before. After an error the next
// call tries those again that are left.
func (d *deleter) deleteDead() error {
	dead := slices.DeleteFunc(d.s.index.Packs.TakeDead(), storepack.IsShared) // those are the cluster's to delete
	if len(dead) == 0 {
		return nil
	}
	err := d.s.index.Sync()
	for _, no := range dead {
		if err != nil {
			d.s.index.Packs.PutDead(no)
			continue
		}
		err = d.deleteIfDead(no)
	}
	return err
}

// deleteIfDead deletes a store pack if it has no live block and is not written to any more.
func (d *deleter) deleteIfDead(no uint32) error {
	if d.s.store.Size(no) > 0 && !d.s.store.Closed(no) {
		d.s.index.Packs.PutDead(no)
		return nil
	}
	if d.s.index.Packs.Usage(no).Live > 0 { // what was appended to it last has come into the index since it was taken for dead
		return nil
	}
	if d.s.opt.HasBucket {
		if d.s.store.Closed(no) && d.linger(no, d.s.store.Size(no)) {
			return nil
		}
	} else if d.s.store.Closed(no) {
		if stays, err := d.s.saveNotes(no); stays {
			return nil
		} else if err != nil {
			d.s.opt.Logger.Warn("replica: notes of a store pack are not kept; the index can not be made anew for all points", "pack", no, "err", err)
		}
	}
	return d.delete(no)
}

// delete deletes a store pack without a live block, or has that tried again.
func (d *deleter) delete(no uint32) error {
	gone, err := d.s.store.Delete(no)
	if err == nil && gone {
		err = d.s.index.Packs.Forget(no)
	} else {
		d.s.index.Packs.PutDead(no)
	}
	if err != nil {
		return fmt.Errorf("replica: delete store pack %d: %w", no, err)
	}
	return nil
}

// notesEvery is between two looks at the packs that have nothing but notes.
const notesEvery = 6 * time.Hour

// run looks at such packs, at the pace of compaction, until the set is closed: no count tells when their points are forgotten.
func (d *deleter) run() {
	d.s.lowerPriority()
	for wait := time.Minute; backoff.Sleep(d.s.ctx, wait) == nil; wait = notesEvery {
		if err := d.deleteNotes(); err != nil && d.s.ctx.Err() == nil {
			d.s.opt.Logger.Error("replica: delete store packs without content", "err", err)
		}
	}
}

func (d *deleter) deleteNotes() error {
	for no, bytes := range d.s.store.Packs() {
		if !d.s.index.Packs.OnlyNotes(no) || !d.s.store.Closed(no) {
			continue
		}
		d.s.index.Packs.PutDead(no)
		if err := d.deleteDead(); err != nil || !pause(d.s.ctx, bytes, d.opt.CompactBytesPerSec) {
			return err
		}
	}
	return nil
}
