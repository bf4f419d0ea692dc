package gc

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/backoff"
)

// Options configure garbage collection. The fields have the meaning that they have in
// replica.Options.
type Options struct {
	Jobs        int // packs that may be rewritten at the same time
	Workers     int
	Compressors int // goroutines that may compress one cold pack
	RepackAfter time.Duration
	ColdAfter   time.Duration
	LingerBytes int64
	HasQuota    func(ident.GroupID) bool
}

// Deleter deletes store packs that have no live block. Every part that frees or moves blocks calls
// it afterwards. It is safe for concurrent use.
type Deleter struct {
	s   *store.Store
	opt Options

	claims *claims // of the jobs of all Compactors

	mu        sync.Mutex
	lingering lingering
}

// NewDeleter returns a Deleter for the packs of s.
func NewDeleter(s *store.Store, opt Options) *Deleter {
	return &Deleter{s: s, opt: opt, claims: newClaims(opt.Jobs)}
}

// DeleteDead deletes the store packs that have no live block. It first syncs the index, so that a
// crash cannot bring back a reference to a deleted pack. After an error, the next call retries the
// remaining packs.
func (d *Deleter) DeleteDead() error {
	dead := slices.DeleteFunc(d.s.Index.Packs.TakeDead(), storepack.IsShared) // the cluster deletes objects in the bucket
	dead = slices.DeleteFunc(dead, d.postponeIfInUse)
	if len(dead) == 0 {
		return nil
	}

	err := d.s.Index.Checkpoint()
	for _, no := range dead {
		if err != nil {
			d.s.Index.Packs.PutDead(no)
			continue
		}
		err = d.deleteRetired(no)
	}

	return err
}

// postponeIfInUse retires a pack. If the pack is being written, is pinned or has live blocks again,
// it returns true and queues the pack for the next call of DeleteDead.
func (d *Deleter) postponeIfInUse(no uint32) bool {
	retired := d.s.PackStore.Retire(no, func() bool { return d.s.Index.Packs.Usage(no).Live == 0 })
	if !retired {
		d.s.Index.Packs.PutDead(no)
	}
	return !retired
}

// deleteRetired deletes a retired store pack, unless a rebuild of the index still needs it.
func (d *Deleter) deleteRetired(no uint32) error {
	if d.s.LostNotes.Pending(no) {
		return nil
	}

	if d.s.Opt.HasBucket {
		if d.s.PackStore.Closed(no) && d.linger(no, d.s.PackStore.Size(no)) {
			return nil
		}
	} else if d.s.PackStore.Closed(no) {
		if stays, err := d.s.SaveNotes(no); stays {
			return nil
		} else if err != nil {
			d.s.Opt.Logger.Warn("replica: cannot preserve the metadata of a store pack; the index cannot be rebuilt for all points", "pack", no, "err", err)
		}
	}

	return d.delete(no)
}

// delete deletes a store pack that has no live block, or queues it for another attempt.
func (d *Deleter) delete(no uint32) error {
	gone, err := d.s.PackStore.Delete(no)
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

// notesEvery is the interval at which packs that contain only notes are checked. See
// store.Store.SaveNotes.
const notesEvery = 6 * time.Hour

// Run periodically calls DeleteNotes until the store is closed. Polling is needed because no block
// count changes when the points of such packs are forgotten.
func (d *Deleter) Run() {
	d.s.LowerPriority()
	for wait := time.Minute; backoff.Sleep(d.s.Ctx, wait) == nil; wait = notesEvery {
		if err := d.DeleteNotes(); err != nil && d.s.Ctx.Err() == nil {
			d.s.Opt.Logger.Error("replica: cannot delete store packs that have no content", "err", err)
		}
	}
}

// RunRestore restores lost notes until the store is closed, and deletes the damaged packs that have
// waited for that.
func (d *Deleter) RunRestore() {
	d.s.LowerPriority()

	var again <-chan time.Time
	for {
		select {
		case <-d.s.Ctx.Done():
			return
		case <-d.s.LostNotes.Added():
		case <-again:
		}
		restoreErr := d.s.LostNotes.Restore(d.s.Ctx)
		deleteErr := d.DeleteDead()
		if err := errors.Join(restoreErr, deleteErr); err != nil && d.s.Ctx.Err() == nil {
			d.s.Opt.Logger.Error("replica: cannot restore the metadata of a damaged store pack yet; a rebuild of the index may leave out points", "err", err)
			again = time.After(time.Minute)
		}
	}
}

// DeleteNotes deletes the packs that contain only notes, unless most of their notes are still
// needed.
func (d *Deleter) DeleteNotes() error {
	for no := range d.s.PackStore.Packs() {
		if !d.s.Index.Packs.NeverReferenced(no) || !d.s.PackStore.Closed(no) {
			continue
		}
		began := time.Now()
		d.s.Index.Packs.PutDead(no)
		if err := d.DeleteDead(); err != nil || !pause(d.s.Ctx, began) {
			return err
		}
	}
	return nil
}

// lingering holds dead store packs whose deletion is delayed because there is a bucket. Until a
// manifest covers their points, these packs are the only source from which a lost index could
// recover those points. It is guarded by Deleter.mu.
type lingering struct {
	since map[uint32]time.Time
	bytes map[uint32]int64
	sum   int64
}

// linger reports whether the deletion of a dead pack is delayed until EndLingering.
func (d *Deleter) linger(no uint32, bytes int64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()

	r := &d.lingering
	if _, known := r.since[no]; known || d.opt.LingerBytes <= 0 {
		return known
	}
	if r.since == nil {
		r.since, r.bytes = map[uint32]time.Time{}, map[uint32]int64{}
	}

	r.since[no], r.bytes[no] = time.Now(), bytes
	r.sum += bytes
	return true
}

// EndLingering deletes the packs that began to linger before the given time. It also deletes the
// oldest packs while the total exceeds Options.LingerBytes.
func (d *Deleter) EndLingering(before time.Time) {
	d.mu.Lock()
	r := &d.lingering
	order := slices.SortedFunc(maps.Keys(r.since), func(a, b uint32) int { return cmp.Or(r.since[a].Compare(r.since[b]), cmp.Compare(a, b)) })
	var out []uint32
	for _, no := range order {
		if !r.since[no].Before(before) && r.sum <= d.opt.LingerBytes {
			break
		}
		r.sum -= r.bytes[no]
		delete(r.since, no)
		delete(r.bytes, no)
		out = append(out, no)
	}
	d.mu.Unlock()

	for _, no := range out {
		if err := d.delete(no); err != nil {
			d.s.Opt.Logger.Warn("replica: cannot delete an unused store pack yet", "err", err)
		}
	}
}

// LingeringBytes returns the size of the dead packs above the given number whose deletion is
// delayed.
func (d *Deleter) LingeringBytes(above uint32) (sum int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for no, bytes := range d.lingering.bytes {
		if no > above {
			sum += bytes
		}
	}
	return sum
}
