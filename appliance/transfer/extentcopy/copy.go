package extentcopy

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// pieceBytes is the most that is read at once. A piece never crosses a multiple of it.
const pieceBytes = 1 << 20

// Copier copies ranges to the same offsets of a destination that holds zeroes. Its fields must not
// change after the first call of Copy, and calls must not overlap.
type Copier struct {
	Read, Write func(p []byte, off int64) error // neither may keep p

	// HoleBytes is the unit in which zeroes are left out, counted from the start of each piece.
	HoleBytes int
	// Workers is the number of pieces that are copied concurrently. With one, they are copied in
	// address order.
	Workers int
	// Done is called after each piece, one call at a time.
	Done func(piece target.Range)

	buffers [][]byte // one for each worker

	mu    sync.Mutex     // guards the fields below and the calls of Done
	rest  target.Range   // the part of the current range that no worker has taken
	queue []target.Range // the ranges after it
}

// Copy copies ranges, which must be in address order.
func (c *Copier) Copy(ctx context.Context, ranges ...target.Range) error {
	for len(c.buffers) < max(c.Workers, 1) {
		c.buffers = append(c.buffers, make([]byte, pieceBytes))
	}

	c.rest, c.queue = target.Range{}, ranges
	if len(c.buffers) == 1 {
		return c.work(ctx, c.buffers[0])
	}

	g, ctx := errgroup.WithContext(ctx)
	for _, buf := range c.buffers {
		g.Go(func() error { return c.work(ctx, buf) })
	}

	return g.Wait()
}

func (c *Copier) work(ctx context.Context, buf []byte) error {
	for piece := c.next(); piece.Len > 0; piece = c.next() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := c.Read(buf[:piece.Len], piece.Off); err != nil {
			return err
		}
		if err := c.writeData(buf[:piece.Len], piece.Off); err != nil {
			return err
		}

		c.mu.Lock()
		c.Done(piece)
		c.mu.Unlock()
	}

	return nil
}

// next takes the next piece. It returns an empty range when none is left.
func (c *Copier) next() target.Range {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.rest.Len == 0 && len(c.queue) > 0 {
		c.rest, c.queue = c.queue[0], c.queue[1:]
	}
	piece := target.Range{Off: c.rest.Off, Len: min(c.rest.Len, pieceBytes-c.rest.Off%pieceBytes)}
	c.rest = target.Range{Off: piece.End(), Len: c.rest.Len - piece.Len}
	return piece
}

// writeData writes each run of non-zero units of p with one call.
func (c *Copier) writeData(p []byte, off int64) error {
	for start := 0; start < len(p); {
		end := start
		for end < len(p) && !leaf.IsZero(p[end:min(end+c.HoleBytes, len(p))]) {
			end += c.HoleBytes
		}
		if end > start {
			if err := c.Write(p[start:min(end, len(p))], off+int64(start)); err != nil {
				return err
			}
		}
		start = end + c.HoleBytes
	}

	return nil
}
