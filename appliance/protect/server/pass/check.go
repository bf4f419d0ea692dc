package pass

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/server/marks"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/backoff"
)

// writeTimeout is the longest that a write is expected to be in flight.
const writeTimeout = 90 * time.Second

// check serves the gateway's requests for one disk, before the passes of a round. It marks the
// chunks that the gateway has lost, and compares the requested range, in which every chunk that
// differs from the copy must be marked. audit fails if tracking was lost.
func (c *Copier) check(ctx context.Context, index int, d *protect.Disk, src io.ReaderAt, audit func() error) error {
	first, _ := c.Marks.Layout.Span(index)
	for _, lost := range d.Lost {
		for off := max(lost.Off, 0); off < min(lost.End(), d.Size); off += marks.ChunkBytes {
			c.Marks.Pending.Set(first + off/marks.ChunkBytes)
		}
	}

	marked := func(r target.Range) bool {
		chunk := first + r.Off/marks.ChunkBytes
		return c.Marks.Pending.Has(chunk) || c.Marks.Dirty.Has(chunk) || c.Marks.Issued.Has(chunk)
	}

	return d.Check(ctx, src, d.Size, func(ctx context.Context, differing []target.Range) ([]target.Range, error) {
		// A write that was in flight at the previous T0, or whose issue the kernel missed, has no
		// mark until it completes.
		for start := time.Now(); ; {
			if differing = slices.DeleteFunc(differing, marked); len(differing) == 0 || time.Since(start) > writeTimeout {
				return differing, nil
			}
			if err := backoff.Sleep(ctx, 100*time.Millisecond); err != nil {
				return nil, err
			}
			if err := audit(); err != nil {
				return nil, err
			}
		}
	})
}
