package importer

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/appliance/transfer/extentcopy"
	"github.com/weirstor/weir/target"
)

const (
	holeBytes        = 64 << 10 // granularity at which zeroes are left as holes
	workers          = 8        // pieces copied concurrently
	extentQueryBytes = 1 << 30  // length of the range in one Extents call
	syncBytes        = 256 << 20
	gapMin           = 64 << 10 // smallest gap threshold for merging runs when there are too many
	runsMax          = 1 << 18  // limits the list of runs to 4 MiB
)

// Sink is the destination of Copy. Ranges that are not written must read as zeroes. WriteAt may be
// called concurrently, and the other methods are called from one goroutine.
type Sink interface {
	// CheckSpace returns an error when n more bytes would not fit.
	CheckSpace(n int64) error
	WriteAt(p []byte, off int64) error
	// Sync makes what was written durable.
	Sync() error
}

// Copy copies src to dst, which must be all zeroes. The copy is durable on return. report receives
// the progress in bytes that have to be read, and is never called concurrently.
func Copy(ctx context.Context, dst Sink, src Source, report func(done, total int64)) error {
	src, files := unwatched(src)
	runs, data, err := dataOf(ctx, src, runsMax)
	if err != nil {
		return err
	}

	if s, ok := src.(*spooledSource); ok { // the spool already occupies the space
		s.spool.shrink()
	} else if data < src.Size() { // the source reports holes
		if err := dst.CheckSpace(data); err != nil {
			return err
		}
	}

	total := int64(0)
	for _, r := range runs {
		total += r.Len
	}

	c := newCopier(dst, src, func(done int64) { report(done, total) })
	report(0, total)

	for len(runs) > 0 {
		n, bytes := batch(runs)
		if err := dst.CheckSpace(bytes); err != nil {
			return err
		}
		if err := c.Copy(ctx, runs[:n]...); err != nil {
			return err
		}
		if err := dst.Sync(); err != nil {
			return err
		}
		runs = runs[n:]
	}

	if err := files.check(); err != nil {
		return err
	}
	return dst.Sync()
}

// newCopier returns a Copier from src to dst that reports the number of bytes copied so far.
func newCopier(dst Sink, src Source, report func(done int64)) *extentcopy.Copier {
	var done int64
	c := &extentcopy.Copier{
		Read:      src.ReadAt,
		HoleBytes: holeBytes,
		Workers:   workers,
		Write: func(p []byte, off int64) error {
			if err := dst.WriteAt(p, off); err != nil {
				return fmt.Errorf("copy: %w", err)
			}
			return nil
		},
		Done: func(piece target.Range) {
			done += piece.Len
			report(done)
		},
	}

	if _, ok := src.(interface{ inOrder() }); ok {
		c.Workers = 1
	}
	return c
}

// dataOf returns the ranges of src that may be nonzero, and the number of data bytes that src
// reported. No range crosses a multiple of syncBytes. If there are more than most ranges, it merges
// those with the smallest gaps.
func dataOf(ctx context.Context, src Source, most int) (runs []target.Range, data int64, err error) {
	for off := int64(0); off < src.Size(); {
		if err := ctx.Err(); err != nil {
			return nil, 0, context.Cause(ctx)
		}

		extents, err := src.Extents(off, min(extentQueryBytes, src.Size()-off))
		if err != nil {
			return nil, 0, err
		}

		for _, e := range extents {
			if !e.Zero {
				runs = appendRun(runs, off, off+e.Len)
				data += e.Len
			}
			off += e.Len
		}

		for gap := int64(gapMin); len(runs) > most && gap <= syncBytes; gap *= 2 {
			runs = joined(runs, gap)
		}
	}

	return runs, data, nil
}

// joined merges, in place, neighboring runs that are less than gap apart. It never merges across a
// multiple of syncBytes.
func joined(runs []target.Range, gap int64) []target.Range {
	out := runs[:1]
	for _, r := range runs[1:] {
		if last := &out[len(out)-1]; r.Off-last.End() < gap && last.Off/syncBytes == r.Off/syncBytes {
			last.Len = r.End() - last.Off
		} else {
			out = append(out, r)
		}
	}
	return out
}

// appendRun appends [off, end), which must follow all runs, and splits it at multiples of
// syncBytes.
func appendRun(runs []target.Range, off, end int64) []target.Range {
	for off < end {
		to := min(end, (off/syncBytes+1)*syncBytes)
		if n := len(runs); n > 0 && runs[n-1].End() == off && off%syncBytes != 0 {
			runs[n-1].Len += to - off
		} else {
			runs = append(runs, target.Range{Off: off, Len: to - off})
		}
		off = to
	}
	return runs
}

// batch returns the number and total length of the runs to copy before the next sync. They cover at
// least syncBytes, unless fewer bytes remain.
func batch(runs []target.Range) (n int, bytes int64) {
	for n < len(runs) && bytes < syncBytes {
		bytes += runs[n].Len
		n++
	}
	return n, bytes
}
