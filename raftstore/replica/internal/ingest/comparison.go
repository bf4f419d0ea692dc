package ingest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/target"
)

// A copy sends several requests to the peer at once, and fetches unneeded leaves where that saves a
// request. Otherwise each scattered block would cost two round trips.
const (
	CopyCalls  = 32      // concurrent requests
	copyLeaves = 1 << 16 // leaves requested at once, covering 256 MiB of a volume
	copyBridge = 256     // largest gap, in blocks, between two ranges that share a request for leaves
	copyBlocks = 256     // blocks of content in one request: 1 MiB
	copyFlight = 2048    // blocks of content requested at once: 8 MiB
)

// copyTarget receives the blocks of a comparison.
type copyTarget interface {
	emit(c codec.Chunk) error
	referenceBucket(v *newVolume, first uint64, theirs, mine []leaf.Leaf) ([]bool, error)
	putLost(v *newVolume, i uint64, k storepack.BlockHead) error
}

// comparison fetches the blocks of a volume that differ from a peer's. It compares the ranges that
// may differ in address order.
type comparison struct {
	to    copyTarget
	v     *newVolume
	peer  Peer
	point ident.Point
	since ident.Point // if not zero, the point of v.old, and only the ranges that the peer lists as changed since then are compared
	log   *slog.Logger

	// changed has the blocks without keyed leaves that the peer lists as changed. They are fetched
	// even if their leaves are equal.
	changed roaring64.Bitmap

	ranges, runs pending // pending requests for leaves and for content
}

// pending collects requests that are sent together.
type pending struct {
	calls  []call
	blocks int
}

// call is a request for count blocks starting at first.
type call struct {
	first   uint64
	count   int
	leaves  []leaf.Leaf // as reported by the peer
	classes classList   // of a range that includes the blocks
	content []byte
	lost    bool // no peer can read all of the blocks, and content is nil
}

// ask sends the pending requests concurrently, and returns them with their results.
func (p *pending) ask(ctx context.Context, do func(context.Context, *call) error) ([]call, error) {
	calls := p.calls
	*p = pending{}
	all, ctx := errgroup.WithContext(ctx)
	for i := range calls {
		all.Go(func() error { return do(ctx, &calls[i]) })
	}
	return calls, all.Wait()
}

// compare queues the blocks from first up to end for comparison.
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
		k.leaves, err = c.peer.Leaves(ctx, c.point, c.v.id, c.v.scheme, k.first, k.count)
		if err == nil && len(k.leaves) != k.count {
			err = fmt.Errorf("%w: %d leaves, asked for %d", target.ErrOutOfRange, len(k.leaves), k.count)
		}
		if err == nil {
			k.classes = c.peerClasses(ctx, k.first, k.count)
		}
		return err
	})

	for i := 0; i < len(calls) && err == nil; i++ {
		err = c.differing(ctx, calls[i].first, calls[i].leaves, calls[i].classes)
	}

	return err
}

// differing queues reads for the runs of blocks whose leaves differ from this node's. Zero blocks
// are skipped, because add has handled them.
func (c *comparison) differing(ctx context.Context, first uint64, theirs []leaf.Leaf, classes classList) error {
	mine, err := c.localLeaves(first, len(theirs))
	if err != nil {
		return err
	}

	there, err := c.to.referenceBucket(c.v, first, theirs, mine)
	if err != nil {
		return err
	}

	if err := c.convertLocal(first, theirs, there, classes); err != nil {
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
		p.calls, p.blocks = append(p.calls, call{
			first:   first + uint64(i),
			count:   n,
			leaves:  theirs[i : i+n],
			classes: classes,
		}), p.blocks+n

		if p.blocks >= copyFlight || len(p.calls) == CopyCalls {
			if err := c.readRuns(ctx); err != nil {
				return err
			}
		}

		i += n
	}

	return nil
}

// convertLocal stores the converted blocks of a range again whose content this node has, so that
// only the others are fetched. It skips the blocks that are marked in done, and marks those that it
// stores.
func (c *comparison) convertLocal(first uint64, theirs []leaf.Leaf, done []bool, classes classList) error {
	span := c.v.converted()
	end := min(int64(first)+int64(len(theirs)), span.To, c.v.scheme.Boundary)

	var content [leaf.BlockSize]byte
	for block := max(int64(first), span.From); block < end; block++ {
		i := block - int64(first)
		if done[i] || theirs[i] == 0 {
			continue
		}
		if err := c.v.old.ReadIntact(content[:], uint64(block)); err != nil {
			return err
		}
		if c.v.scheme.Of(block, content[:]) != theirs[i] {
			continue
		}

		length := min(leaf.BlockSize, c.v.size-block*leaf.BlockSize)
		if err := c.emit(&call{first: uint64(block), classes: classes, content: content[:length]}); err != nil {
			return err
		}
		done[i] = true
	}

	return nil
}

// localLeaves returns this node's leaves, as if the volume had its new size. It returns 0 for a
// leaf that cannot show whether the block equals the peer's.
func (c *comparison) localLeaves(first uint64, n int) ([]leaf.Leaf, error) {
	v, out := c.v, make([]leaf.Leaf, n)
	if v.old == nil {
		return out, nil
	}

	have := store.BlockCount(v.oldSize)
	if v.size != v.oldSize && v.oldSize%leaf.BlockSize != 0 {
		have-- // the leaf of the short last block no longer covers the same bytes
	}
	if first >= have {
		return out, nil
	}

	known := make([]index.Block, min(uint64(n), have-first))
	err := v.old.Blocks(first, known)
	converted := v.converted()
	for i := range known {
		block := first + uint64(i)
		if !converted.Contains(int64(block)) && !c.changed.Contains(block) {
			out[i] = known[i].Leaf
		}
	}

	return out, err
}

func (c *comparison) readRuns(ctx context.Context) error {
	calls, err := c.runs.ask(ctx, c.read)
	for i := 0; i < len(calls) && err == nil; i++ {
		if calls[i].lost {
			err = c.copyAroundLoss(ctx, &calls[i])
		} else {
			err = c.emit(&calls[i])
		}
	}
	return err
}

// emit adds the fetched content of k to the pointBuilder, as one chunk for each run of a class.
func (c *comparison) emit(k *call) error {
	for off, rest := int64(k.first)*leaf.BlockSize, k.content; len(rest) > 0; {
		class, n := k.classes.run(off, int64(len(rest)))
		if err := c.to.emit(codec.Chunk{Volume: c.v.id, Off: off, Len: n, Class: class, Data: rest[:n]}); err != nil {
			return err
		}
		off, rest = off+n, rest[n:]
	}
	return nil
}

// read fetches the content of a run, and checks it against the leaves that the peer reported.
func (c *comparison) read(ctx context.Context, k *call) error {
	off := int64(k.first) * leaf.BlockSize
	n := min(int64(k.count)*leaf.BlockSize, c.v.size-off)
	b, err := c.peer.ReadPoint(ctx, c.point, c.v.id, off, int(n))
	if k.lost = errors.Is(err, store.ErrNoGoodCopy); k.lost {
		return nil
	}
	if err != nil {
		return err
	}
	if int64(len(b)) != n {
		return fmt.Errorf("%w: %d bytes at %d, asked for %d", target.ErrOutOfRange, len(b), off, n)
	}

	for i, want := range k.leaves {
		at := i * leaf.BlockSize
		if got := c.v.scheme.Of(int64(k.first)+int64(i), b[at:min(at+leaf.BlockSize, len(b))]); got != want {
			return store.ReadError(off+int64(at), leaf.BlockSize, fmt.Errorf("peer sent leaf %016x, announced %016x", uint64(got), uint64(want)))
		}
	}

	k.content = b
	return nil
}
