package importer

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/appliance/extentcopy"
	"github.com/weirstor/weir/target"
)

const (
	holeBytes  = 64 << 10 // the unit in which zeroes stay a hole
	workers    = 8        // pieces on their way
	askedBytes = 1 << 30  // range whose extents are asked for at once
	syncBytes  = 256 << 20
	gapMin     = 64 << 10 // zeroes between two runs that are read when there are too many
	runsMax    = 1 << 18  // 4 MiB of them
)

// Sink takes what is copied; what it is not given is zeroes. WriteAt may be called from several goroutines, the others from one.
type Sink interface {
	// Room returns an error when n more bytes would not fit.
	Room(n int64) error
	WriteAt(p []byte, off int64) error
	// Sync makes what was written durable.
	Sync() error
}

// Copy brings the content of src to dst, which holds zeroes. report hears how many of the bytes that have to be read are
// done; it is called by one goroutine at a time. Durable on return.
func Copy(ctx context.Context, dst Sink, src Source, report func(done, total int64)) error {
	runs, data, err := dataOf(ctx, src, runsMax)
	if err != nil {
		return err
	}
	if s, ok := src.(*spooledSource); ok { // it has taken the room already
		s.spool.shrink()
	} else if data < src.Size() { // the source knows of holes
		if err := dst.Room(data); err != nil {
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
		if err := dst.Room(bytes); err != nil {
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
	return dst.Sync()
}

// newCopier returns a Copier from src to dst that reports the number of bytes copied so far.
func newCopier(dst Sink, src Source, report func(done int64)) *extentcopy.Copier {
	var done int64
	c := &extentcopy.Copier{Read: src.ReadAt, HoleBytes: holeBytes, Workers: workers,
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

// dataOf returns what of a source may not be zero, in pieces that lie within a multiple of syncBytes each, and how many bytes
// of it the source has told. Of more pieces than most, those with the least between them become one.
func dataOf(ctx context.Context, src Source, most int) (runs []target.Range, data int64, err error) {
	for off := int64(0); off < src.Size(); {
		if err := ctx.Err(); err != nil {
			return nil, 0, context.Cause(ctx)
		}
		extents, err := src.Extents(off, min(askedBytes, src.Size()-off))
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

// joined makes one of neighbours with less than gap between them, in place. None reaches over a multiple of syncBytes.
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

// appendRun adds [off, end), which lies beyond all runs.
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

// batch is how many of the runs to copy before what was written is synced, syncBytes at least, and their length.
func batch(runs []target.Range) (n int, bytes int64) {
	for n < len(runs) && bytes < syncBytes {
		bytes += runs[n].Len
		n++
	}
	return n, bytes
}
