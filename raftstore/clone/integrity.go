package clone

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/target"
)

// regionBlocks is the unit in which checksums are marked as dirty: 64 MiB.
const regionBlocks = 1 << 14

func regionCount(blocks uint64) uint64 { return (blocks + regionBlocks - 1) / regionBlocks }

// errChecksum is the cause of the target.MediumError for a damaged block.
var errChecksum = errors.New("the clone's data does not match its checksum")

// integrity is the state of an overlay's checksums.
//
// A block and its checksum cannot be written atomically. Like the write-intent bitmap of a RAID,
// the map therefore marks a region as dirty before it is changed, and a checkpoint clears the marks
// of idle regions. After a crash, the checksums of the dirty regions are computed from the data
// again.
type integrity struct {
	sums *sumFile

	// The checksums of the stale regions are not valid from block staleFrom on, until recompute
	// gets there.
	stale     *blockSet // never changes
	staleFrom atomic.Uint64

	baseFailed atomic.Int64 // when a repair last failed to read the base, in Unix nanoseconds

	marking sync.Mutex // held while regions are being marked as dirty

	mu      sync.Mutex
	dirty   *blockSet        // regions that the map durably marks
	recent  *blockSet        // those of them that were changed since the last checkpoint
	written *blockSet        // blocks that a host may have changed; a change also needs the gate
	damaged roaring64.Bitmap // blocks that failed their check, and were not overwritten since
}

// allRecomputed is the value of staleFrom when no checksum is stale.
const allRecomputed = math.MaxUint64

func newIntegrity(sums *sumFile, state mapState) *integrity {
	k := &integrity{sums: sums, stale: state.dirty, written: state.written, recent: new(blockSet)}
	if k.stale.count() == 0 {
		k.staleFrom.Store(allRecomputed)
	}
	k.dirty = k.stillDirty()
	return k
}

// stillDirty returns the regions that stay dirty at a checkpoint. The caller excludes changes.
func (k *integrity) stillDirty() *blockSet {
	set, from := new(blockSet), k.staleFrom.Load()/regionBlocks
	k.recent.each(set.add)
	k.stale.each(func(first, count uint64) {
		if end := first + count; end > from {
			set.add(max(first, from), end-max(first, from))
		}
	})
	return set
}

// checkpointed records that the map was rewritten with the given dirty regions.
func (k *integrity) checkpointed(dirty *blockSet) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.dirty, k.recent = dirty, new(blockSet)
}

// touch records a change of the given regions, and reports whether they are all marked as dirty.
func (k *integrity) touch(first, count uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if in, n := k.dirty.run(first, count); !in || n < count {
		return false
	}
	k.recent.add(first, count)
	return true
}

// overwritten forgets the damage of blocks that have new content.
func (k *integrity) overwritten(b, n uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.damaged.IsEmpty() {
		k.damaged.RemoveRange(b, b+n)
	}
}

// beginChange must precede a change of the blocks first to last. The caller holds the gate.
func (o *overlay) beginChange(first, last uint64) error {
	if err := o.latched(); err != nil {
		return err
	}

	k, region := o.check, first/regionBlocks
	count := last/regionBlocks - region + 1
	if k.touch(region, count) {
		return nil
	}

	k.marking.Lock()
	defer k.marking.Unlock()

	if k.touch(region, count) {
		return nil
	}
	if err := o.maps.markDirty(region, count); err != nil {
		return o.mapError(first, err)
	}

	k.mu.Lock()
	defer k.mu.Unlock()

	k.dirty.add(region, count)
	k.recent.add(region, count)
	return nil
}

// beginHostChange is like beginChange for a host's change.
func (o *overlay) beginHostChange(first, last uint64) error {
	o.check.mu.Lock()
	o.check.written.add(first, last-first+1)
	o.check.mu.Unlock()
	return o.beginChange(first, last)
}

// hostWrote reports whether a host may have changed block b.
func (k *integrity) hostWrote(b uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	in, _ := k.written.run(b, 1)
	return in
}

// anyHostWrote is like hostWrote for all blocks.
func (k *integrity) anyHostWrote() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.written.count() > 0
}

// readPresent fills p with the verified content of present blocks at off.
func (o *overlay) readPresent(p []byte, off int64) error {
	first := uint64(off / BlockBytes)
	count := blockCount(off+int64(len(p))) - first
	start := int64(first) * BlockBytes
	whole := p
	if n := min(int64(count)*BlockBytes, o.size-start); start != off || n != int64(len(p)) {
		whole = make([]byte, n)
	}

	bad, err := o.readBlocks(first, whole)
	if err == nil && len(bad) > 0 { // a write may have been in progress
		unlock := o.stripes.lock(first, first+count-1)
		err = o.readLocked(first, whole)
		unlock()
	}

	if err == nil && len(whole) != len(p) {
		copy(p, whole[off-start:])
	}
	return err
}

// readLocked fills p with verified whole blocks, starting at block b. The caller holds their
// stripes.
func (o *overlay) readLocked(b uint64, p []byte) error {
	bad, err := o.readBlocks(b, p)
	if err != nil || len(bad) == 0 {
		return err
	}
	if bad = o.repairLocked(b, p, bad); len(bad) == 0 {
		return nil
	}
	o.check.markDamaged(bad...)
	off, n := o.blockRange(bad[0])
	return &target.MediumError{Off: off, Len: int64(n), Err: errChecksum}
}

// readBlocks fills p with whole blocks, starting at block b, and returns those that fail their
// check.
func (o *overlay) readBlocks(b uint64, p []byte) (bad []uint64, err error) {
	staleFrom := o.check.staleFrom.Load()
	if _, err := o.data.ReadAt(p, int64(b)*BlockBytes); err != nil {
		return nil, err
	}
	if bad, err = o.check.sums.mismatches(b, p); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(bad, func(at uint64) bool {
		stale, _ := o.check.stale.run(at/regionBlocks, 1)
		return stale && at >= staleFrom
	}), nil
}

// nextData returns the first block in [b, end) that is not a hole in the data file, or end.
func (o *overlay) nextData(b, end uint64) (uint64, error) {
	next, err := o.data.NextData(int64(b) * BlockBytes)
	if errors.Is(err, io.EOF) {
		return end, nil
	}
	return min(uint64(next)/BlockBytes, end), err
}

// nextContent is like nextData, but believes a hole only if the checksums agree.
func (o *overlay) nextContent(b, end uint64) (uint64, error) {
	next, err := o.nextData(b, end)
	if err != nil {
		return 0, err
	}
	return o.check.sums.nextData(b, next)
}

// checkStep is the number of blocks that recompute and scrub read at a time.
const checkStep = stripeBlocks

// runAt reports whether block b is present, and how many blocks before end are the same. It counts
// at most checkStep present blocks.
func (o *overlay) runAt(b, end uint64) (present bool, n uint64) {
	c, n := o.classify(b, min(b+checkStep, end)-1)
	if c != absent {
		return true, n
	}
	if c, all := o.classify(b, end-1); c == absent {
		n = all
	}
	return false, n
}

// resum computes the checksums of the blocks [b, end) from the data file, but stops after one hole
// or run. It returns the next block, and the number of bytes read. The caller excludes changes of
// the blocks.
func (o *overlay) resum(b, end uint64) (next uint64, read int64, err error) {
	if next, err = o.nextData(b, end); err != nil {
		return 0, 0, err
	}
	if next > b {
		return next, 0, o.check.sums.zero(b, next-b)
	}

	present, n := o.runAt(b, end)
	if !present {
		return b + n, 0, nil
	}

	off := int64(b) * BlockBytes
	p := make([]byte, min(int64(n)*BlockBytes, o.size-off))
	if _, err := o.data.ReadAt(p, off); err != nil {
		return 0, 0, err
	}
	return b + n, int64(len(p)), o.check.sums.put(b, p)
}

// resumAfterFailure makes the checksums of n blocks match whatever a failed change has left, as far
// as that is possible.
func (o *overlay) resumAfterFailure(b, n uint64) {
	for end, err := b+n, error(nil); b < end && err == nil; {
		b, _, err = o.resum(b, end)
	}
}

// recompute takes one step in computing the stale checksums. It returns the number of bytes read,
// and whether steps remain. Calls must not overlap.
func (o *overlay) recompute() (read int64, more bool, err error) {
	k, blocks := o.check, blockCount(o.size)
	b := k.staleFrom.Load()
	if b >= blocks {
		k.staleFrom.Store(allRecomputed)
		return 0, false, nil
	}

	stale, regions := k.stale.run(b/regionBlocks, regionCount(blocks)-b/regionBlocks)
	end := min((b/regionBlocks+regions)*regionBlocks, blocks)
	if stale {
		defer o.stripes.lock(b, end-1)()
		o.gate.RLock()
		defer o.gate.RUnlock()
		if end, read, err = o.resum(b, end); err != nil {
			return 0, true, fmt.Errorf("computing the checksum of block %d: %w", b, err)
		}
	}

	k.staleFrom.Store(end)
	return read, true, nil
}

// scrub checks one hole or run, starting at block b. It returns the next block, and the number of
// bytes read. Damage is recorded, not returned.
func (o *overlay) scrub(b uint64) (next uint64, read int64, err error) {
	blocks := blockCount(o.size)
	if next, err = o.nextContent(b, blocks); err != nil || next > b {
		return next, 0, err
	}

	present, n := o.runAt(b, blocks)
	if !present {
		return b + n, 0, nil
	}

	off := int64(b) * BlockBytes
	p := make([]byte, min(int64(n)*BlockBytes, o.size-off))
	if err := o.readPresent(p, off); err != nil && !errors.Is(err, errChecksum) { // a bad sector; find the blocks that it affects
		for at := b; at < b+n; at++ {
			if off, size := o.blockRange(at); o.readPresent(p[:size], off) != nil {
				o.check.markDamaged(at)
			}
		}
	}

	return b + n, int64(len(p)), nil
}

func (k *integrity) markDamaged(blocks ...uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.damaged.AddMany(blocks)
}

// damage returns the number of blocks that are known to be damaged, and the byte offset of the
// first.
func (k *integrity) damage() (blocks uint64, first int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.damaged.IsEmpty() {
		return 0, 0
	}
	return k.damaged.GetCardinality(), int64(k.damaged.Minimum()) * BlockBytes
}

// checkpoint clears the dirty marks of the regions that were not changed since the previous
// checkpoint. With final, no change may follow, and it clears the others too.
func (o *overlay) checkpoint(final bool) error {
	k := o.check
	k.mu.Lock()
	clean := k.dirty.count() == 0
	if final {
		k.recent = new(blockSet)
	}
	k.mu.Unlock()

	if clean {
		return nil
	}

	o.flushMu.Lock()
	defer o.flushMu.Unlock()

	if err := o.commit(); err != nil { // so that rewrite has little to sync while it blocks changes
		return err
	}
	if err := k.sums.sync(); err != nil {
		return o.fail(err)
	}
	return o.rewrite()
}
