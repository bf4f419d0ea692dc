package intercept

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/errkind"
)

// A gateway asks these sources for a damaged block, in this order, and uses a copy only if it is
// provably right:
//
//  1. The partner of a pair has the same files, including writes that are not replicated. Every read of a log, a base or a shadow asks
//     it through wal.MirroredFile.
//  2. The provider has the last committed point. It is the RepairSource.
//  3. A protected machine has the current content. Its next round reads the ranges that Volume.Unreadable lists.

// RepairSource fills p with the content that a volume has at offset off in a committed point. It
// must be safe for concurrent use.
type RepairSource func(ctx context.Context, point ident.Point, volume ident.VolumeID, p []byte, off int64) error

// SetRepairSource sets where the group gets good copies of damaged blocks. Without a source, they
// stay unreadable until a host overwrites them.
func (g *Group) SetRepairSource(source RepairSource) { g.fetcher.source.Store(&source) }

const (
	repairStep   = 1 << 20          // most bytes to fetch at once
	fetchTimeout = 5 * time.Second  // well below the time after which a host gives up a read
	fetchPause   = 10 * time.Second // after a failure, reads of damaged blocks fail at once for this long
)

// fetcher calls the RepairSource. It calls no other component.
type fetcher struct {
	source atomic.Pointer[RepairSource]

	mu     sync.Mutex
	failed time.Time
}

// fetch reports whether it has filled p.
func (f *fetcher) fetch(point ident.Point, b *base, p []byte, off int64) (bool, error) {
	source := f.source.Load()
	f.mu.Lock()
	paused := !f.failed.IsZero() && time.Since(f.failed) < fetchPause
	f.mu.Unlock()

	if source == nil || point.IsZero() || paused {
		return false, nil
	}

	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()

	err := (*source)(ctx, point, b.id, p, off)
	if err != nil && !errors.Is(err, errkind.Damaged) { // a provider that reports damage is reachable
		f.mu.Lock()
		defer f.mu.Unlock()
		f.failed = time.Now()
	}

	return err == nil, err
}

// isDamage reports whether err means that content is damaged or unreadable.
func isDamage(err error) bool { return errors.As(err, new(*target.MediumError)) }

// read reads the current content of the volume, without repairing it.
func (v *Volume) read(p []byte, off int64) error {
	st := v.group.stacks.pin()
	defer v.group.stacks.unpin(st)
	return v.group.content.read(st, v.base, p, off, nil)
}

// readUnpoisoned is like Inspect for whole sectors, but fails for poison, and records it in the
// damage log.
func (v *Volume) readUnpoisoned(p []byte, off int64) error {
	if err := v.Inspect(p, off); err != nil {
		return err
	}
	err := poison.Check(v.id, p, off)
	if err == nil {
		return nil
	}
	v.repair(off, off+int64(len(p)))
	return fmt.Errorf("volume %q: %w", v.name, err)
}

// repair examines each block that overlaps [off, end). It rewrites the damaged ones of which the
// provider has a good copy, and updates the damage log.
func (v *Volume) repair(off, end int64) {
	end = min(alignUp(end), v.Size())
	buf := make([]byte, leaf.BlockSize)
	for off = off / leaf.BlockSize * leaf.BlockSize; off < end; off += repairStep {
		var damaged []int64
		for at := off; at < min(off+repairStep, end); at += leaf.BlockSize {
			block := buf[:min(leaf.BlockSize, end-at)]
			if err := v.read(block, at); err == nil && poison.Check(v.id, block, at) != nil {
				v.group.dir.damage.suspect(v.number, at, leaf.BlockSize)
			} else if err == nil || errors.Is(err, ErrNotKept) {
				v.group.dir.damage.clear(v.number, at, at+leaf.BlockSize)
			} else if isDamage(err) {
				v.group.dir.damage.suspect(v.number, at, leaf.BlockSize)
				damaged = append(damaged, at)
			}
		}

		if len(damaged) == 0 {
			continue
		}
		if err := v.restoreBlocks(damaged, end, nil); err != nil {
			v.group.opt.Logger.Warn("damaged blocks cannot be repaired now", "volume", v.name, "offset", damaged[0], "err", err)
		}
	}
}

// restoreBlocks fetches the blocks at the given ascending offsets below end from the last committed
// point, and durably writes those that are provably right to the base. If save is not nil, it also
// replaces changed blocks of an adopted image, after passing their content to save.
func (v *Volume) restoreBlocks(offsets []int64, end int64, save SaveFunc) error {
	g, b := v.group, v.base
	point := g.Ledger().Committed
	from := offsets[0]
	to := min(offsets[len(offsets)-1]+leaf.BlockSize, end)
	good := make([]byte, alignUp(to)-from)
	if ok, err := g.fetcher.fetch(point, b, good[:to-from], from); errors.Is(err, errkind.Damaged) && len(offsets) > 1 {
		half := len(offsets) / 2 // the provider may have lost only some of the blocks
		firstErr := v.restoreBlocks(offsets[:half], end, save)
		secondErr := v.restoreBlocks(offsets[half:], end, save)
		return cmp.Or(firstErr, secondErr)
	} else if !ok {
		return err
	}

	b.writing.Lock()
	defer b.writing.Unlock()

	var blocks []int64
	var leaves []leaf.Leaf
	for _, off := range offsets {
		content := good[off-from:][:leaf.BlockSize]
		if ok, err := v.mayRestoreLocked(off, content, point, save); err != nil {
			return err
		} else if !ok {
			continue
		}
		if err := b.repairFileLocked(content[:min(leaf.BlockSize, to-off)], off); err != nil {
			return fmt.Errorf("base at %d: %w", off, err)
		}
		blocks, leaves = append(blocks, off/leaf.BlockSize), append(leaves, b.leafOf(off/leaf.BlockSize, content))
	}

	if len(blocks) == 0 {
		return nil
	}

	err := b.sync()
	if err == nil {
		err = b.leaves.StoreEach(blocks, leaves)
	}
	if err == nil {
		err = b.syncLeaves()
	}
	if err != nil {
		return latchSync(g.log, err)
	}

	raw, _ := baseNames(g.dir.path, b.id)
	for _, block := range blocks {
		off := block * leaf.BlockSize
		if poison.Check(v.id, good[off-from:][:leaf.BlockSize], off) != nil {
			continue
		}
		g.dir.damage.repaired(raw, "blocks of volume "+v.name+" were restored from the provider, and no data was lost")
		if !v.inLog(off) {
			g.dir.damage.clear(v.number, off, off+leaf.BlockSize)
		}
	}

	return nil
}

// SaveFunc durably stores the content that a volume has at offset off, before a repair overwrites
// it.
type SaveFunc func(p []byte, off int64) error

// Restore repairs the damaged blocks in r, as a read would. It also overwrites blocks of an adopted
// image that another program has changed, after passing their content to save.
func (v *Volume) Restore(r target.Range, save SaveFunc) error {
	end := min(alignUp(r.End()), v.Size())
	for off := r.Off / leaf.BlockSize * leaf.BlockSize; off < end; off += repairStep {
		var offsets []int64
		for at := off; at < min(off+repairStep, end); at += leaf.BlockSize {
			offsets = append(offsets, at)
		}
		if err := v.restoreBlocks(offsets, end, save); err != nil {
			return fmt.Errorf("volume %q: %w", v.name, err)
		}
	}
	return nil
}

// mayRestoreLocked reports whether the base's block at off is damaged, and content, which is that
// block at point, is what it should hold. The base's writing lock must be held.
func (v *Volume) mayRestoreLocked(off int64, content []byte, point ident.Point, save SaveFunc) (bool, error) {
	b := v.base
	var entry [1]leaf.Entry
	if err := b.leaves.Load(entry[:], off/leaf.BlockSize); err != nil {
		return false, err
	}

	have := make([]byte, leaf.BlockSize)
	err := b.readBlocks(have, off)
	foreign := err == nil && b.path != "" // another program may have written to the image, which then has the only copy of that write
	switch {
	case err != nil && !unreadable(err):
		return false, err
	case err == nil && b.matches(entry[0], off/leaf.BlockSize, have): // the damage is in the log
		return false, nil
	case foreign && save == nil && !bytes.HasPrefix(have, lostBlock[:512]):
		return false, nil
	case entry[0].Known && b.matches(entry[0], off/leaf.BlockSize, content):
	case v.inLog(off):
		return false, nil
	case !entry[0].Bad() && poison.Check(v.id, content, off) != nil: // what is left of the block is better than nothing
		return false, nil
	default: // without a usable leaf, the copy is right only if nothing was written to the block after the point
		changes, committed, err := v.uncommitted(off, min(leaf.BlockSize, v.Size()-off))
		if err != nil || len(changes) > 0 || committed != point || v.group.Ledger().Committed != point {
			return false, err
		}
	}

	if foreign && save != nil {
		err := save(have[:min(leaf.BlockSize, v.Size()-off)], off)
		return err == nil, err
	}

	return true, nil
}

// inLog reports whether a write to the block at off is not destaged yet.
func (v *Volume) inLog(off int64) bool {
	st := v.group.stacks.pin()
	defer v.group.stacks.unpin(st)
	return slices.ContainsFunc(st.layers, func(l *layer) bool {
		written := l.volume(v.number)
		if written == nil {
			return false
		}
		_, found := written.get().First(off, off+leaf.BlockSize)
		return found
	})
}

// Unreadable returns the first limit ranges that could not be read when they were last examined,
// and the total size of all such ranges in bytes. Reads, destaging and Scrub find them. Reads of
// these ranges fail until they are repaired or overwritten.
func (v *Volume) Unreadable(limit int) (list []target.Range, total int64) {
	return v.group.dir.damage.ranges(v.number, 0, v.Size(), limit)
}

// Recheck examines the unreadable ranges from off on again, and repairs them if that has become
// possible. It stops when ctx ends, and returns the offset at which to continue, or 0 if it has
// reached the end.
func (v *Volume) Recheck(ctx context.Context, off int64) int64 {
	for {
		list, _ := v.group.dir.damage.ranges(v.number, off, v.Size(), 1)
		if len(list) == 0 {
			return 0
		}
		for off = list[0].Off; off < list[0].End(); off = min(off+repairStep, list[0].End()) {
			if ctx.Err() != nil || v.check(0, 0) != nil {
				return off
			}
			v.repair(off, min(off+repairStep, list[0].End()))
		}
		off = alignUp(off)
	}
}

// Scrub reads and verifies the data of the volume from the offset from on, and repairs what it can.
// Afterwards, Unreadable lists the remaining damage.
// step is called after each read with its length and its end; an error from it ends the scrub.
func (v *Volume) Scrub(from int64, step func(n, end int64) error) error {
	buf, size := make([]byte, repairStep), v.Size()
	for off := v.occupiedFrom(from, size); off < size; off = v.occupiedFrom(off, size) {
		p := buf[:min(repairStep, size-off)]
		if err := v.readUnpoisoned(p, off); err != nil && !isDamage(err) {
			return err
		}
		off += int64(len(p))
		if err := step(int64(len(p)), off); err != nil {
			return err
		}
	}

	return nil
}

// occupiedFrom returns the start of the first block in [off, end) that may hold data or is
// allocated in the base, or end.
func (v *Volume) occupiedFrom(off, end int64) int64 {
	if off >= end || v.group.dir.lacksContent() { // rounds check the leaves, and replication the unsent content
		return end
	}

	allocated, err := v.base.file.NextData(off)
	if errors.Is(err, io.EOF) {
		allocated = end
	} else if err != nil {
		return off
	}

	if first := v.DataFrom(off, min(allocated, end)); first < end {
		return max(off, first/leaf.BlockSize*leaf.BlockSize)
	}
	return end
}
