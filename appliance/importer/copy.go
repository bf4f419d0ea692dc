package importer

import (
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

const (
	pieceBytes = 1 << 20 // read at once; pieces begin at multiples of it
	workers    = 8       // pieces on their way
	askedBytes = 1 << 30 // range whose extents are asked for at once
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
	c := &copying{dst: dst, src: src, report: report, total: total}
	report(0, total)
	for len(runs) > 0 {
		n, bytes := batch(runs)
		if err := dst.Room(bytes); err != nil {
			return err
		}
		if err := c.copyRuns(ctx, runs[:n]); err != nil {
			return err
		}
		if err := dst.Sync(); err != nil {
			return err
		}
		runs = runs[n:]
	}
	return dst.Sync()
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

type copying struct {
	dst    Sink
	src    Source
	report func(done, total int64)
	total  int64

	mu   sync.Mutex
	done int64
}

func (c *copying) copyRuns(ctx context.Context, runs []target.Range) error {
	g, ctx := errgroup.WithContext(ctx)
	pieces := make(chan target.Range)
	g.Go(func() error {
		defer close(pieces)
		for _, r := range runs {
			for r.Len > 0 {
				p := target.Range{Off: r.Off, Len: min(r.End(), (r.Off/pieceBytes+1)*pieceBytes) - r.Off}
				select {
				case pieces <- p:
				case <-ctx.Done():
					return context.Cause(ctx)
				}
				r.Off, r.Len = p.End(), r.Len-p.Len
			}
		}
		return nil
	})
	readers := workers
	if _, ok := c.src.(interface{ inOrder() }); ok {
		readers = 1
	}
	for range readers {
		g.Go(func() error {
			buf := make([]byte, pieceBytes)
			for p := range pieces {
				if err := c.copyPiece(buf[:p.Len], p.Off); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

func (c *copying) copyPiece(p []byte, off int64) error {
	if err := c.src.ReadAt(p, off); err != nil {
		return err
	}
	const grain = 64 << 10 // what is zero in this unit stays a hole
	from := -1
	for at := 0; ; at += grain {
		rest := p[min(at, len(p)):]
		if zero := leaf.IsZero(rest[:min(grain, len(rest))]); len(rest) > 0 && !zero {
			if from < 0 {
				from = at
			}
			continue
		}
		if from >= 0 {
			if err := c.dst.WriteAt(p[from:min(at, len(p))], off+int64(from)); err != nil {
				return fmt.Errorf("copy: %w", err)
			}
			from = -1
		}
		if len(rest) == 0 {
			break
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.done += int64(len(p))
	c.report(c.done, c.total)
	return nil
}
