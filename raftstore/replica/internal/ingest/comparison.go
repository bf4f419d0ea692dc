package ingest

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/target"
)

// A copy asks a peer for several things at once, and for leaves that it does not need if that spares a call: scattered blocks would cost two
// round trips each otherwise.
const (
	CopyCalls  = 32      // at once
	copyLeaves = 1 << 16 // blocks whose leaves are asked for at once: 256 MiB of a volume
	copyBridge = 256     // blocks between two ranges whose leaves come in one call
	copyBlocks = 256     // of content in one call: 1 MiB
	copyFlight = 2048    // of content at once: 8 MiB
)

// comparison brings the blocks of a volume that differ from a peer's into an assembly. It is told where they may be, in address order, and
// must be flushed.
type comparison struct {
	a *assembly
	v *newVolume

	ranges, runs pending // whose leaves, and whose content, are to be asked for
}

// pending is calls that wait for others.
type pending struct {
	calls  []call
	blocks int
}

// call is about count blocks from first on.
type call struct {
	first   uint64
	count   int
	leaves  []leaf.Leaf // the peer's
	content []byte
}

// ask makes the calls side by side, and returns them.
func (p *pending) ask(ctx context.Context, do func(context.Context, *call) error) ([]call, error) {
	calls := p.calls
	*p = pending{}
	all, ctx := errgroup.WithContext(ctx)
	for i := range calls {
		all.Go(func() error { return do(ctx, &calls[i]) })
	}
	return calls, all.Wait()
}

// compare has the blocks from first up to end compared.
func (c *comparison) compare(ctx context.Context, first, end uint64) error {
	for p := &c.ranges; first < end; {
		last := len(p.calls) - 1
		if last < 0 || first > p.calls[last].first+uint64(p.calls[last].count)+copyBridge {
			p.calls, last = append(p.calls, call{first: first}), last+1
		}
		k := &p.calls[last]
		from := k.first + uint64(k.count)
		first = min(end, max(first, from)+uint64(copyLeaves-p.blocks))
		k.count, p.blocks = k.count+int(first-from), p.blocks+int(first-from)
		if p.blocks >= copyLeaves || len(p.calls) == CopyCalls {
			if err := c.compareRanges(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *comparison) flush(ctx context.Context) error {
	if err := c.compareRanges(ctx); err != nil {
		return err
	}
	return c.readRuns(ctx)
}

func (c *comparison) compareRanges(ctx context.Context) error {
	calls, err := c.ranges.ask(ctx, func(ctx context.Context, k *call) (err error) {
		k.leaves, err = c.a.opt.Peer.Leaves(ctx, c.a.point, c.v.id, k.first, k.count)
		if err == nil && len(k.leaves) != k.count {
			err = fmt.Errorf("%w: %d leaves, asked for %d", target.ErrOutOfRange, len(k.leaves), k.count)
		}
		return err
	})
	for i := 0; i < len(calls) && err == nil; i++ {
		err = c.differing(ctx, calls[i].first, calls[i].leaves)
	}
	return err
}

// differing has the runs of blocks read whose leaves are not the ones that this node has. Those that are zero came by add.
func (c *comparison) differing(ctx context.Context, first uint64, theirs []leaf.Leaf) error {
	mine, err := c.localLeaves(first, len(theirs))
	if err != nil {
		return err
	}
	there, err := c.a.referenceBucket(c.v, first, theirs, mine)
	if err != nil {
		return err
	}
	done := func(i int) bool { return theirs[i] == mine[i] || theirs[i] == 0 || there[i] }
	for i := 0; i < len(theirs); {
		if done(i) {
			i++
			continue
		}
		n := 1
		for i+n < len(theirs) && !done(i+n) && n < copyBlocks {
			n++
		}
		p := &c.runs
		p.calls, p.blocks = append(p.calls, call{first: first + uint64(i), count: n, leaves: theirs[i : i+n]}), p.blocks+n
		if p.blocks >= copyFlight || len(p.calls) == CopyCalls {
			if err := c.readRuns(ctx); err != nil {
				return err
			}
		}
		i += n
	}
	return nil
}

// localLeaves returns this node's leaves, as if the volume had its new size.
func (c *comparison) localLeaves(first uint64, n int) ([]leaf.Leaf, error) {
	v, out := c.v, make([]leaf.Leaf, n)
	if v.old == nil {
		return out, nil
	}
	have := store.BlockCount(v.oldSize)
	if v.size != v.oldSize && v.oldSize%leaf.BlockSize != 0 {
		have-- // the leaf of the short last block does not stand for the same bytes any more
	}
	if first >= have {
		return out, nil
	}
	known := make([]index.Block, min(uint64(n), have-first))
	err := v.old.Blocks(first, known)
	for i := range known {
		out[i] = known[i].Leaf
	}
	return out, err
}

func (c *comparison) readRuns(ctx context.Context) error {
	calls, err := c.runs.ask(ctx, c.read)
	for i := 0; i < len(calls) && err == nil; i++ {
		k := &calls[i]
		err = c.a.emit(codec.Chunk{Volume: c.v.id, Off: int64(k.first) * leaf.BlockSize, Len: int64(len(k.content)), Class: classify.LargeData, Data: k.content})
	}
	return err
}

// read gets the content of a run, which must have the leaves that the peer told.
func (c *comparison) read(ctx context.Context, k *call) error {
	off := int64(k.first) * leaf.BlockSize
	n := min(int64(k.count)*leaf.BlockSize, c.v.size-off)
	b, err := c.a.opt.Peer.ReadPoint(ctx, c.a.point, c.v.id, off, int(n))
	if err != nil {
		return err
	}
	if int64(len(b)) != n {
		return fmt.Errorf("%w: %d bytes at %d, asked for %d", target.ErrOutOfRange, len(b), off, n)
	}
	for i, want := range k.leaves {
		at := i * leaf.BlockSize
		if got := leaf.Of(b[at:min(at+leaf.BlockSize, len(b))]); got != want {
			return store.ReadError(off+int64(at), leaf.BlockSize, fmt.Errorf("peer sent leaf %016x, told %016x", uint64(got), uint64(want)))
		}
	}
	k.content = b
	return nil
}
