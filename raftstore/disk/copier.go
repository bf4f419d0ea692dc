package disk

import (
	"context"
	"errors"
	"sync"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target/ranges"
)

// copier reads, compares and writes the blocks of a disk. It works in steps, and yields to more
// urgent disks between them. It makes no decisions. Its Disk uses it with the work mutex held. It
// calls the Backing and the Content of points, and reports progress to the statusHolder.
type copier struct {
	backing   *timedBacking
	status    *statusHolder
	job       *job            // the current operation
	finishing context.Context // from Disk.begin; used for a change that has already started
	lost      lostBlocks

	checkSpace func(n int64) error // is called before n bytes are written
}

// steps pools the buffers for one step, so that an idle disk holds none.
var steps = sync.Pool{New: func() any { return new([stepBlocks * leaf.BlockSize]byte) }}

// withBuffer returns a pooled buffer of n bytes, at most the size of a step. It is valid until done
// is called.
func withBuffer(n int64) (b []byte, done func()) {
	buf := steps.Get().(*[stepBlocks * leaf.BlockSize]byte)
	return buf[:n], func() { steps.Put(buf) }
}

// stepBlocks is how many blocks are read, compared or written at a time: 1 MiB.
const stepBlocks = 256

// writeAll writes blocks in steps, and yields to more urgent work on other disks between the steps.
func (k *copier) writeAll(to Content, blocks, bridges ranges.Set, u priority) error {
	k.job.setPriority(u)
	return eachStep(blocks, func(first, count uint64) error {
		if err := k.job.step(k.finishing); err != nil {
			return err
		}
		if err := k.checkSpace(int64(count) * leaf.BlockSize); err != nil {
			return err
		}
		among := bridges.Within(int64(first), int64(count))
		return k.write(to, first, count, among)
	})
}

// write copies a run of at most stepBlocks blocks from the store to the disk. Bridges in the run
// are read from the disk instead.
func (k *copier) write(to Content, first, count uint64, bridges ranges.Set) error {
	off := int64(first) * leaf.BlockSize
	n := min(int64(count)*leaf.BlockSize, to.Size()-off)
	if n <= 0 {
		return nil
	}

	b, done := withBuffer(n)
	defer done()

	err := k.gather(to, first, b, bridges)
	if errors.Is(err, ErrLost) {
		err = k.gatherAroundLoss(to, first, b)
	}
	if err != nil {
		return err
	}

	for at := int64(0); at < n; {
		zero, length := leadingRun(b[at:])
		if zero {
			err = k.backing.Zero(off+at, length)
		} else {
			err = k.backing.WriteAt(b[at:at+length], off+at)
		}
		if err != nil {
			return err
		}
		at += length
	}

	k.status.set(func(s *Status) { s.AppliedBytes, s.ChangedBytes = s.AppliedBytes+n, s.ChangedBytes+n })
	return nil
}

// leadingRun returns the length of the leading run of blocks in b that are all zero or all nonzero,
// and which of the two.
func leadingRun(b []byte) (zero bool, n int64) {
	zero = leaf.IsZero(b[:min(len(b), leaf.BlockSize)])
	for at := 0; at < len(b); at += leaf.BlockSize {
		end := min(len(b), at+leaf.BlockSize)
		if leaf.IsZero(b[at:end]) != zero {
			return zero, int64(at)
		}
	}
	return zero, int64(len(b))
}

// clip truncates the data of a block at the end of a volume of size bytes.
func clip(data []byte, block uint64, size int64) []byte {
	return data[:max(0, min(int64(len(data)), size-int64(block)*leaf.BlockSize))]
}

// hasher computes the leaves of a volume at one point.
type hasher struct {
	scheme leaf.Scheme
	size   int64 // bytes
}

// hasherOf returns the hasher of c, which is nil for an empty volume.
func hasherOf(c Content) hasher {
	if c == nil {
		return hasher{}
	}
	return hasher{scheme: c.Scheme(), size: c.Size()}
}

// leafOf returns the leaf that a block would have with the given data.
func (h hasher) leafOf(block uint64, data []byte) leaf.Leaf {
	return h.scheme.Of(int64(block), clip(data, block, h.size))
}

// walk calls f for each of the blocks, with its description at point c and the leaf of its data on
// the disk.
func (k *copier) walk(ctx context.Context, blocks ranges.Set, c Content, f func(block uint64, want BlockInfo, got leaf.Leaf)) error {
	h := hasherOf(c)
	return k.walkData(ctx, blocks, c, func(block uint64, want BlockInfo, data []byte) { f(block, want, h.leafOf(block, data)) })
}

// walkData is like walk, but passes the data, which is valid only during the call.
func (k *copier) walkData(ctx context.Context, blocks ranges.Set, c Content, f func(block uint64, want BlockInfo, data []byte)) error {
	buf, done := withBuffer(stepBlocks * leaf.BlockSize)
	defer done()

	var want [stepBlocks]BlockInfo
	return eachStep(blocks, func(first, n uint64) error {
		if err := k.job.step(ctx); err != nil {
			return err
		}
		if err := c.Blocks(first, want[:n]); err != nil {
			return err
		}
		if err := k.backing.ReadAt(buf[:n*leaf.BlockSize], int64(first)*leaf.BlockSize); err != nil {
			return err
		}

		for i := range n {
			f(first+i, want[i], buf[i*leaf.BlockSize:(i+1)*leaf.BlockSize])
		}

		return nil
	})
}
