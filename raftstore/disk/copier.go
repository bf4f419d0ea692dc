package disk

import (
	"context"
	"sync"

	"github.com/weirstor/weir/intercept/leaf"
)

// copier reads, compares and writes the blocks of a disk, in steps between which more urgent disks go first. It decides nothing. It
// belongs to a Disk, which uses it with its work locked; it calls the Backing and the Content of points, and counts on the board.
type copier struct {
	backing   *patient
	board     *board
	job       *job            // of the work under way
	finishing context.Context // of Disk.begin: for a change that is under way
}

// steps are buffers for one step, so that an idle disk has none.
var steps = sync.Pool{New: func() any { return new([stepBlocks * leaf.BlockSize]byte) }}

// withBuffer lends a buffer of n bytes, at most those of a step, until done is called.
func withBuffer(n int64) (b []byte, done func()) {
	buf := steps.Get().(*[stepBlocks * leaf.BlockSize]byte)
	return buf[:n], func() { steps.Put(buf) }
}

// stepBlocks is how many blocks are read, compared or written at a time: 1 MiB.
const stepBlocks = 256

// writeAll writes blocks, in steps between which it gives way to more urgent work at other disks.
func (k *copier) writeAll(to Content, blocks, bridges runs, u urgency) error {
	k.job.become(u)
	return blocks.pieces(stepBlocks, func(first, count uint64) error {
		if err := k.job.step(k.finishing); err != nil {
			return err
		}
		var among runs
		among, bridges = bridges.before(first + count)
		return k.write(to, first, count, among)
	})
}

// write brings a run of at most stepBlocks blocks over from the store, but for the bridges among them, which the disk has.
func (k *copier) write(to Content, first, count uint64, bridges runs) error {
	off := int64(first) * leaf.BlockSize
	n := min(int64(count)*leaf.BlockSize, to.Size()-off)
	if n <= 0 {
		return nil
	}
	b, done := withBuffer(n)
	defer done()
	if err := k.gather(to, first, b, bridges); err != nil {
		return err
	}
	for at := int64(0); at < n; {
		zero, length := stretch(b[at:])
		var err error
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
	k.board.set(func(s *Status) { s.AppliedBytes, s.ChangedBytes = s.AppliedBytes+n, s.ChangedBytes+n })
	return nil
}

// stretch returns how far b goes on, by whole blocks, being zero or not being zero.
func stretch(b []byte) (zero bool, n int64) {
	zero = leaf.IsZero(b[:min(len(b), leaf.BlockSize)])
	for at := 0; at < len(b); at += leaf.BlockSize {
		end := min(len(b), at+leaf.BlockSize)
		if leaf.IsZero(b[at:end]) != zero {
			return zero, int64(at)
		}
	}
	return zero, int64(len(b))
}

// clip cuts the data of a block at the end of a volume of size bytes.
func clip(data []byte, block uint64, size int64) []byte {
	return data[:max(0, min(int64(len(data)), size-int64(block)*leaf.BlockSize))]
}

// walk calls f with blocks of a point and the leaf that the disk has there.
func (k *copier) walk(ctx context.Context, blocks runs, c Content, f func(block uint64, want BlockInfo, got leaf.Leaf)) error {
	buf, done := withBuffer(stepBlocks * leaf.BlockSize)
	defer done()
	var want [stepBlocks]BlockInfo
	return blocks.pieces(stepBlocks, func(first, n uint64) error {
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
			data := buf[i*leaf.BlockSize : (i+1)*leaf.BlockSize]
			f(first+i, want[i], leaf.Of(clip(data, first+i, c.Size())))
		}
		return nil
	})
}
