package pass

import (
	"cmp"
	"context"
	"io"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/server/marks"
)

// hotChunksMax limits the number of chunks whose conflicts are remembered.
const hotChunksMax = 4096

// passes is the state of the passes of one round.
type passes struct {
	*Copier
	round  *protect.Round
	disks  []io.ReaderAt
	buffer buffer
	moment time.Time // shortly before the latest pass's T0
	count  int

	mu        sync.Mutex
	conflicts map[int64]int // by chunk
}

// pass reads the unread and the dirty chunks, and reports whether the consistency rule held.
func (p *passes) pass(ctx context.Context) (consistent bool, err error) {
	missed, err := p.Tracker.MissedIssues()
	if err != nil {
		return false, err
	}

	p.moment = time.Now()
	p.count++
	p.Marks.Issued.Drain()
	p.Marks.Dirty.Drain(p.Marks.Pending, p.unread)
	p.round.Expect(p.unread.Count() * marks.ChunkBytes)

	consistent = true
	var batch []int64
	read := func() error {
		clean, err := p.read(ctx, batch)
		consistent, batch = consistent && clean, batch[:0]
		return err
	}

	for _, chunks := range []iter.Seq[int64]{slices.Values(p.hotChunks()), p.unread.All()} {
		for chunk := range chunks {
			if !p.unread.Has(chunk) {
				continue
			}
			p.unread.Unset(chunk)
			if batch = append(batch, chunk); len(batch) >= p.buffer.capacity()/4 {
				if err := read(); err != nil {
					return false, err
				}
			}
		}
	}

	if err := read(); err != nil {
		return false, err
	}

	missedNow, err := p.Tracker.MissedIssues()
	p.unread.Drain() // only its summary is left
	return p.ignoreRule || consistent && missedNow == missed, cmp.Or(err, ctx.Err())
}

// hotChunks returns the chunks that conflicted before, those with the most conflicts first. The
// sooner after T0 such a chunk is read, the less likely it is to conflict again.
func (p *passes) hotChunks() []int64 {
	return slices.SortedFunc(maps.Keys(p.conflicts), func(a, b int64) int {
		return cmp.Or(cmp.Compare(p.conflicts[b], p.conflicts[a]), cmp.Compare(a, b))
	})
}

// read reads chunks into the buffer. It reports whether none of them had a write issued between T0
// and the end of its read.
func (p *passes) read(ctx context.Context, chunks []int64) (clean bool, err error) {
	if len(p.buffer.slots)+len(chunks) > p.buffer.capacity() {
		if err := p.send(ctx); err != nil {
			return false, err
		}
	}

	clean = true
	err = each(ctx, p.buffer.runs(chunks), p.Workers, func(_ context.Context, r run) error {
		if err := readFull(p.disks[r.disk], p.round.Disks[r.disk].Name, r.data, r.off); err != nil {
			return err
		}

		for chunk := r.first; chunk < r.first+r.n; chunk++ {
			if p.Marks.Issued.Has(chunk) {
				p.mu.Lock()
				clean = false
				if len(p.conflicts) < hotChunksMax || p.conflicts[chunk] > 0 {
					p.conflicts[chunk]++
				}
				p.mu.Unlock()
			}
		}

		p.round.Advance(r.n * marks.ChunkBytes)
		return nil
	})
	return clean, err
}

func (p *passes) send(ctx context.Context) error { return p.buffer.send(ctx, p.round, p.Workers) }
