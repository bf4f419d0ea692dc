package gc

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/backoff"
)

// Options configure garbage collection. The fields have the meaning that they have in replica.Options.
type Options struct {
	CompactBytesPerSec int64
	RepackAfter        time.Duration
	LingerBytes        int64
}

// Deleter deletes the store packs that have no live block. The Set owns it; whoever has made blocks die or move calls it. It calls
// nothing but the stores, and guards the packs that linger.
type Deleter struct {
	s   *store.Store
	opt Options

	mu        sync.Mutex
	lingering lingering
}

// NewDeleter returns a Deleter for the packs of s.
func NewDeleter(s *store.Store, opt Options) *Deleter {
	return &Deleter{s: s, opt: opt}
}

// DeleteDead deletes store packs without a live block. What the packs were deleted for is made durable before. After an error the next
// call tries those again that are left.
func (d *Deleter) DeleteDead() error {
	dead := slices.DeleteFunc(d.s.Index.Packs.TakeDead(), storepack.IsShared) // those are the cluster's to delete
	if len(dead) == 0 {
		return nil
	}
	err := d.s.Index.Sync()
	for _, no := range dead {
		if err != nil {
			d.s.Index.Packs.PutDead(no)
			continue
		}
		err = d.deleteIfDead(no)
	}
	return err
}

// deleteIfDead deletes a store pack if it has no live block and is not written to any more.
func (d *Deleter) deleteIfDead(no uint32) error {
	if d.s.Packs.Size(no) > 0 && !d.s.Packs.Closed(no) {
		d.s.Index.Packs.PutDead(no)
		return nil
	}
	if d.s.Index.Packs.Usage(no).Live > 0 { // what was appended to it last has come into the index since it was taken for dead
		return nil
	}
	if d.s.Opt.HasBucket {
		if d.s.Packs.Closed(no) && d.linger(no, d.s.Packs.Size(no)) {
			return nil
		}
	} else if d.s.Packs.Closed(no) {
		if stays, err := d.s.SaveNotes(no); stays {
			return nil
		} else if err != nil {
			d.s.Opt.Logger.Warn("replica: notes of a store pack are not kept; the index can not be made anew for all points", "pack", no, "err", err)
		}
	}
	return d.delete(no)
}

// delete deletes a store pack without a live block, or has that tried again.
func (d *Deleter) delete(no uint32) error {
	gone, err := d.s.Packs.Delete(no)
	if err == nil && gone {
		err = d.s.Index.Packs.Forget(no)
	} else {
		d.s.Index.Packs.PutDead(no)
	}
	if err != nil {
		return fmt.Errorf("replica: delete store pack %d: %w", no, err)
	}
	return nil
}

// notesEvery is between two looks at the packs that have nothing but notes.
const notesEvery = 6 * time.Hour

// Run looks at such packs, at the pace of compaction, until the set is closed: no count tells when their points are forgotten.
func (d *Deleter) Run() {
	d.s.LowerPriority()
	for wait := time.Minute; backoff.Sleep(d.s.Ctx, wait) == nil; wait = notesEvery {
		if err := d.DeleteNotes(); err != nil && d.s.Ctx.Err() == nil {
			d.s.Opt.Logger.Error("replica: delete store packs without content", "err", err)
		}
	}
}

func (d *Deleter) DeleteNotes() error {
	for no, bytes := range d.s.Packs.Packs() {
		if !d.s.Index.Packs.OnlyNotes(no) || !d.s.Packs.Closed(no) {
			continue
		}
		d.s.Index.Packs.PutDead(no)
		if err := d.DeleteDead(); err != nil || !pause(d.s.Ctx, bytes, d.opt.CompactBytesPerSec) {
			return err
		}
	}
	return nil
}
