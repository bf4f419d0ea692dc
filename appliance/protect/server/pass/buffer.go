package pass

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/server/marks"
)

// runChunks is the most chunks that are read or sent at once.
const runChunks = 16

// buffer holds the newest content that was read of some chunks, until it is sent.
type buffer struct {
	layout marks.Layout
	memory []byte
	slots  map[int64]int64 // by chunk
}

// run is a sequence of chunks that are adjacent both on their disk and in the buffer.
type run struct {
	first, n int64
	disk     int
	off      int64
	data     []byte
}

func (b *buffer) capacity() int { return len(b.memory) / marks.ChunkBytes }

// runs groups chunks in their given order, and assigns slots to those that have none.
func (b *buffer) runs(chunks []int64) []run {
	var runs []run
	for _, chunk := range chunks {
		slot, ok := b.slots[chunk]
		if !ok {
			slot = int64(len(b.slots))
			b.slots[chunk] = slot
		}

		disk, off, size := b.layout.Locate(chunk, 1)
		if len(runs) > 0 {
			r := &runs[len(runs)-1]
			if r.n < runChunks && r.disk == disk && r.first+r.n == chunk && b.slots[r.first]+r.n == slot {
				r.n, r.data = r.n+1, r.data[:len(r.data)+int(size)]
				continue
			}
		}

		runs = append(runs, run{
			first: chunk,
			n:     1,
			disk:  disk,
			off:   off,
			data:  b.memory[slot*marks.ChunkBytes:][:size],
		})
	}

	return runs
}

// send empties the buffer into the copy.
func (b *buffer) send(ctx context.Context, to *protect.Round, workers int) error {
	defer clear(b.slots)
	return each(ctx, b.runs(slices.Sorted(maps.Keys(b.slots))), workers, func(ctx context.Context, r run) error {
		_, err := to.Disks[r.disk].SendDiffering(ctx, r.data, r.off, nil)
		return err
	})
}

// each calls do for the runs, in order and with limited concurrency. It stops at the first error.
func each(ctx context.Context, runs []run, workers int, do func(context.Context, run) error) error {
	queue := make(chan run, len(runs))
	for _, r := range runs {
		queue <- r
	}

	close(queue)

	g, ctx := errgroup.WithContext(ctx)
	for range min(workers, len(runs)) {
		g.Go(func() error {
			for r := range queue {
				if err := ctx.Err(); err != nil {
					return err
				}
				if err := do(ctx, r); err != nil {
					return err
				}
			}
			return nil
		})
	}

	return g.Wait()
}

func readFull(from io.ReaderAt, name string, p []byte, off int64) error {
	if n, err := from.ReadAt(p, off); n < len(p) {
		return fmt.Errorf("reading %d bytes of disk %s at %d: %w", len(p), name, off, cmp.Or(err, io.ErrUnexpectedEOF))
	}
	return nil
}
