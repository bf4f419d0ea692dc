package disk

import (
	"context"

	"github.com/weirstor/weir/intercept/leaf"
)

// copier reads, compares and writes the blocks of a disk, in steps between which more urgent disks go first. It decides nothing. It
// belongs to a Disk, which uses it with its work locked; it calls the Backing and the Content of points, and counts on the board.
type copier struct {
	backing   Backing
	board     *board
	job       *job            // of the work under way
	finishing context.Context // of Disk.begin: for a change that is under way
	buf       []byte          // of write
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
	if int64(cap(k.buf)) < n {
		k.buf = make([]byte, stepBlocks*leaf.BlockSize)
	}
	b := k.buf[:n]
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

// content returns the blocks of the disk that are not zero.
func (k *copier) content(ctx context.Context) (runs, error) {
	var out runs
	buf := make([]byte, stepBlocks*leaf.BlockSize)
	for off := int64(0); ; {
		start, end, err := k.backing.Data(off)
		if err != nil || start >= end {
			return out, err
		}
		for off = start / leaf.BlockSize * leaf.BlockSize; off < end; off += int64(len(buf)) {
			if err := k.job.step(ctx); err != nil {
				return nil, err
			}
			if err := k.backing.ReadAt(buf, off); err != nil {
				return nil, err
			}
			for i := 0; i < stepBlocks; i++ {
				block := uint64(off/leaf.BlockSize) + uint64(i)
				if !leaf.IsZero(buf[i*leaf.BlockSize:(i+1)*leaf.BlockSize]) && !out.has(block) {
					out.add(block)
				}
			}
		}
	}
}

// occupied returns the blocks, in whole steps, where a point or the disk may have anything but zeroes.
func (k *copier) occupied(ctx context.Context, v Volume, c Content) (runs, error) {
	total := uint64((c.Size() + leaf.BlockSize - 1) / leaf.BlockSize)
	var all runs
	add := func(first, count uint64) error {
		from, to := first/stepBlocks*stepBlocks, min(total, (first+count+stepBlocks-1)/stepBlocks*stepBlocks)
		if r := (leaf.Run{First: from, Count: to - from}); from < to && (len(all) == 0 || all[len(all)-1] != r) {
			all = append(all, r)
		}
		return ctx.Err()
	}
	err := v.Changed(nil, c, add)
	for off := int64(0); off < c.Size() && err == nil; {
		var start int64
		if start, off, err = k.backing.Data(off); err != nil || start >= off {
			break
		}
		err = add(uint64(start/leaf.BlockSize), uint64((off-1)/leaf.BlockSize-start/leaf.BlockSize+1))
	}
	return all.union(nil), err
}

// walk calls f with the blocks of a point and the leaf that the disk has there, but for holes of both.
func (k *copier) walk(ctx context.Context, v Volume, c Content, f func(block uint64, want BlockInfo, got leaf.Leaf)) error {
	blocks, err := k.occupied(ctx, v, c)
	if err != nil {
		return err
	}
	buf := make([]byte, stepBlocks*leaf.BlockSize)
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
