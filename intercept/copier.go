package intercept

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

const (
	copyStepBytes  = 2 << 20
	copyEpochBytes = 16 << 20 // at most two such epochs are queued ahead of the writes of the group's own hosts
	copyScanBytes  = 1 << 30  // range covered by one call of Extents
)

// copier copies a moving volume to its hidden copy by writing to the log of the destination group.
// It is not safe for concurrent use.
type copier struct {
	from, to *Volume
	todo     *dirtyBlocks
	buf      []byte
	copied   int64 // bytes
}

// markAllocated marks every range of the source that holds data as needing to be copied.
func (c *copier) markAllocated(ctx context.Context) error {
	size := c.from.Size()
	for off := c.from.DataFrom(0, size); off < size && ctx.Err() == nil; {
		n := min(copyScanBytes, size-off)
		list, err := c.from.Extents(off, n)
		if err != nil {
			return err
		}
		for _, e := range list {
			if e.Kind == target.Data {
				c.todo.add(e.Off, e.Len)
			}
		}
		off = c.from.DataFrom(off+n, size)
	}

	return ctx.Err()
}

// checkSpaceForCopy returns an error if copying n more bytes would use the disk space that is
// reserved for hosts' writes.
func checkSpaceForCopy(g *Group, n int64) error {
	spare := importSpare + g.opt.LeaveBytes
	if free, short := g.dir.lacksSpace(n + spare); short {
		return fmt.Errorf("%w: a copy needs %d bytes and %d more must stay free, but %d are free", target.ErrNoSpace, n, spare, free)
	}
	return nil
}

// round makes one pass over the volume. If paced is true, it copies no faster than the destination
// commits, and everything is committed on return.
func (c *copier) round(ctx context.Context, paced bool, report func(copied, left int64)) error {
	g := c.to.group
	var sealed ident.Seq
	for off, next := int64(0), c.copied+copyEpochBytes; off < c.todo.size; {
		report(c.copied, c.todo.bytes())
		err := cmp.Or(ctx.Err(), c.from.checkWrite(0, 0), checkSpaceForCopy(g, 0))
		if err == nil {
			off, err = c.step(off)
		}
		if err == nil { // sync now, so that another volume's flush does not wait for a backlog
			err = g.log.Sync(g.log.Watermark())
		}

		if err == nil && paced && c.copied >= next {
			if err = g.awaitCommitted(ctx, sealed); err == nil {
				sealed, err = g.Seal(ctx, "")
			}
			next = c.copied + copyEpochBytes
		}

		if err != nil {
			return err
		}
	}

	if paced {
		return g.Commit(ctx)
	}
	return nil
}

// copyRest copies until nothing is left, or stop is closed.
func (c *copier) copyRest(stop <-chan struct{}) (err error) {
	for err == nil && c.todo.bytes() > 0 {
		select {
		case <-stop:
			return nil
		default:
			_, err = c.step(0)
		}
	}
	return err
}

// step copies some of the dirty blocks at or after off, and returns the offset that it reached.
func (c *copier) step(off int64) (end int64, err error) {
	ranges := c.todo.take(off, copyStepBytes)
	if len(ranges) == 0 {
		return c.todo.size, nil
	}
	if c.buf == nil {
		c.buf = make([]byte, min(copyStepBytes, c.todo.size))
	}

	ops, used := make([]target.WriteOp, len(ranges)), int64(0)
	for i, r := range ranges {
		ops[i] = target.WriteOp{Off: r.Off, Data: c.buf[used : used+r.Len]}
		if err := c.from.Inspect(ops[i].Data, r.Off); err != nil {
			return 0, err
		}
		used, end = used+r.Len, r.Off+r.Len
	}

	turn := c.to.Turn(nil) // no host waits for these writes, so Await is not called
	turn.WriteBatch(ops)
	turn.Leave()

	for i := range ops {
		if ops[i].Err != nil {
			return 0, ops[i].Err
		}
	}

	c.copied += used
	if used == copyStepBytes && leaf.IsZero(c.buf) {
		return c.skipHole(end)
	}
	return end, nil
}

// skipHole copies the hole at off as a single record and returns its end. This is needed because a
// host can discard terabytes faster than they can be read.
func (c *copier) skipHole(off int64) (end int64, err error) {
	n, err := c.holeAt(off, min(copyScanBytes, c.todo.size-off))
	if n == 0 {
		return off, err
	}

	c.todo.remove(off, n)
	still, err := c.holeAt(off, n) // only a check made after the blocks were removed from todo is reliable
	if err != nil {
		return 0, err
	}

	c.todo.add(off+still, n-still)
	turn := c.to.Turn(nil)
	defer turn.Leave()
	return off + still, turn.Trim(off, still, false)
}

// holeAt returns the length of the hole that starts at off, limited to n bytes and rounded down to
// whole blocks.
func (c *copier) holeAt(off, n int64) (int64, error) {
	list, err := c.from.Extents(off, n)
	if len(list) == 0 || list[0].Kind == target.Data {
		return 0, err
	}
	return list[0].Len / leaf.BlockSize * leaf.BlockSize, nil
}

// dirtyBlocks is the set of blocks in which a moving volume may differ from its copy. Writers add a
// block after writing it, and the copier removes it before reading it, so no write is missed. It is
// safe for concurrent use.
type dirtyBlocks struct {
	size int64 // volume size in bytes

	mu     sync.Mutex
	blocks roaring64.Bitmap
}

// add marks a range as dirty. It ignores a range outside the volume, because that write was
// rejected.
func (u *dirtyBlocks) add(off, n int64) {
	if n == 0 || target.CheckRange(off, n, u.size) != nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.blocks.AddRange(uint64(off/leaf.BlockSize), uint64(alignUp(off+n)/leaf.BlockSize))
}

// remove clears a range of whole blocks.
func (u *dirtyBlocks) remove(off, n int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.blocks.RemoveRange(uint64(off/leaf.BlockSize), uint64(alignUp(off+n)/leaf.BlockSize))
}

func (u *dirtyBlocks) bytes() int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return int64(u.blocks.GetCardinality()) * leaf.BlockSize
}

// take removes and returns the first dirty blocks at or after off, up to limit bytes.
func (u *dirtyBlocks) take(off, limit int64) (list []target.Range) {
	u.mu.Lock()
	defer u.mu.Unlock()

	first := uint64(alignUp(off) / leaf.BlockSize)
	end, it := first, u.blocks.Iterator()
	for it.AdvanceIfNeeded(first); it.HasNext() && limit > 0; limit -= leaf.BlockSize {
		block := it.Next()
		at := int64(block) * leaf.BlockSize
		if len(list) == 0 || block != end {
			list = append(list, target.Range{Off: at})
		}
		list[len(list)-1].Len += min(leaf.BlockSize, u.size-at)
		end = block + 1
	}

	u.blocks.RemoveRange(first, end)
	return list
}
