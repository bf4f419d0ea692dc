package blocksync

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// SparseReader is a disk that is compared with a Source. It must be readable up to the size of the volume.
type SparseReader interface {
	Reader
	// DataFrom returns the first offset in [off, end) that may hold data, or end.
	DataFrom(off, end int64) int64
}

// Difference is the set of blocks in which a disk differs from a Source.
type Difference struct {
	Compared int64 // bytes that were hashed to find it

	data, zero roaring64.Bitmap // the blocks, by their content at the point
	state      leaf.State       // of the disk
	size       int64            // of the volume
}

// Bytes returns the size of the blocks.
func (d *Difference) Bytes() int64 {
	return min(int64(d.data.GetCardinality()+d.zero.GetCardinality())*leaf.BlockSize, d.size)
}

// Equal reports whether d shows a disk that has exactly the volume's content.
func (s *Source) Equal(d *Difference) bool { return d.Bytes() == 0 && d.state == s.state }

// Ranges yields the differing bytes in address order, in pieces of at most RangeBytesMax.
func (d *Difference) Ranges() iter.Seq[target.Range] {
	return func(yield func(target.Range) bool) {
		for blocks := range batches(roaring64.Or(&d.data, &d.zero), readBlocks) {
			for _, run := range runsOf(blocks) {
				if !yield(bytesOf(run, d.size)) {
					return
				}
			}
		}
	}
}

// RangeBytesMax is the length of the longest range of a Difference.
const RangeBytesMax = readBlocks * leaf.BlockSize

// batches yields the blocks of a set in ascending order, at most n at a time.
func batches(set *roaring64.Bitmap, n int) iter.Seq[[]int64] {
	return func(yield func([]int64) bool) {
		for it := set.Iterator(); it.HasNext(); {
			var blocks []int64
			for len(blocks) < n && it.HasNext() {
				blocks = append(blocks, int64(it.Next()))
			}
			if !yield(blocks) {
				return
			}
		}
	}
}

// batchesInFlight keeps the disk, the link and the node busy at the same time.
const batchesInFlight = 4

// inParallel calls f for several batches at a time, until one call fails.
func inParallel(ctx context.Context, all iter.Seq[[]int64], f func(context.Context, []int64) error) error {
	workers, working := errgroup.WithContext(ctx)
	workers.SetLimit(batchesInFlight)
	for blocks := range all {
		if working.Err() != nil {
			break
		}
		workers.Go(func() error { return f(working, blocks) })
	}
	if err := workers.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

// Compare reads all of a disk, except for its holes. progress is called with the offset reached, one call at a time.
func (s *Source) Compare(ctx context.Context, disk SparseReader, progress func(off int64)) (*Difference, error) {
	var failed error
	d, err := s.compare(ctx, disk, func(yield func([]int64) bool) {
		for first, end := int64(0), blockdiff.Blocks(s.size); first < end; first += compareBlocks {
			first, failed = s.skipHole(ctx, disk, first)
			progress(min(first*leaf.BlockSize, s.size))
			if failed != nil || !yield(sequence(first, min(first+compareBlocks, end))) {
				return
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return d, failed
}

func sequence(first, end int64) (blocks []int64) {
	for b := first; b < end; b++ {
		blocks = append(blocks, b)
	}
	return blocks
}

// skipHole returns the block at which a long hole ends that both sides have at the block first. Without one, it returns first.
func (s *Source) skipHole(ctx context.Context, disk SparseReader, first int64) (int64, error) {
	const requestBytesMax = 1 << 40
	off := first * leaf.BlockSize
	n := disk.DataFrom(off, min(s.size, off+requestBytesMax)) - off
	if n < compareBlocks*leaf.BlockSize {
		return first, nil
	}
	reply, err := s.extents(ctx, &rpc.PointExtentsRequest{Offset: off, Length: n, Limit: 2})
	if list := reply.GetExtents(); len(list) > 0 && target.ExtentKind(list[0].GetKind()) != target.Data {
		first += min(max(list[0].GetLength(), 0), n) / leaf.BlockSize
	}
	return first, err
}

// CompareSince is like Compare for a disk that holds the volume at the older point since, where its state hash was state. It reads only
// the blocks that have changed since then.
func (s *Source) CompareSince(ctx context.Context, disk SparseReader, since *rpc.Point, state leaf.State) (*Difference, error) {
	changed, err := s.changedSince(ctx, since)
	if err != nil {
		return nil, err
	}
	d, err := s.compare(ctx, disk, batches(changed, compareBlocks))
	d.state = state
	return d, err
}

// BytesChangedSince returns the size of the blocks that have changed since an older point.
func (s *Source) BytesChangedSince(ctx context.Context, since *rpc.Point) (int64, error) {
	changed, err := s.changedSince(ctx, since)
	if err != nil {
		return 0, err
	}
	return int64(changed.GetCardinality()) * leaf.BlockSize, nil
}

func (s *Source) changedSince(ctx context.Context, since *rpc.Point) (*roaring64.Bitmap, error) {
	changed := roaring64.New()
	for off := int64(0); off < s.size; {
		request := &rpc.ChangedBlocksRequest{Point: s.point, Volume: s.volume.UUID[:], Since: since, Offset: off}
		reply, err := call(ctx, s, request, rpc.BlocksClient.ChangedBlocks, Server.ChangedBlocks)
		if err != nil {
			return nil, err
		}
		runs, err := decodeRuns(reply.GetBlocks(), blocksMax)
		if err != nil || reply.GetNext() <= off {
			return nil, fmt.Errorf("the provider's list of changes at %d is invalid", off)
		}
		for _, r := range runs.Within(0, blockdiff.Blocks(s.size)) {
			changed.AddRange(uint64(r.Off), uint64(r.End()))
		}
		off = reply.GetNext()
	}
	return changed, nil
}

// compare compares some blocks. The state hash of the result covers only these.
func (s *Source) compare(ctx context.Context, disk SparseReader, all iter.Seq[[]int64]) (*Difference, error) {
	var mu sync.Mutex
	d := &Difference{size: s.size}
	return d, inParallel(ctx, all, func(ctx context.Context, blocks []int64) error {
		have, err := s.hash(disk, blocks)
		if err != nil {
			return err
		}
		data, zero, err := s.differing(ctx, blocks, have)
		state := s.replace(blocks, make([]leaf.Leaf, len(have)), have)
		mu.Lock()
		defer mu.Unlock()
		for _, b := range data {
			d.data.Add(uint64(b))
		}
		for _, b := range zero {
			d.zero.Add(uint64(b))
		}
		d.state, d.Compared = d.state.Plus(state), d.Compared+int64(len(blocks))*leaf.BlockSize
		return err
	})
}

// replace returns the change of the state hash when the leaves of some blocks change.
func (s *Source) replace(blocks []int64, before, after []leaf.Leaf) (change leaf.State) {
	for i, b := range blocks {
		change = change.Replace(s.volume, uint64(b), before[i], after[i])
	}
	return change
}

// hash returns the leaves of some blocks of a disk.
func (s *Source) hash(disk SparseReader, blocks []int64) ([]leaf.Leaf, error) {
	const step = 256
	leaves, buf := make([]leaf.Leaf, 0, len(blocks)), make([]byte, min(len(blocks), step)*leaf.BlockSize)
	for part := range slices.Chunk(blocks, step) {
		for _, run := range runsOf(part) {
			x := bytesOf(run, s.size)
			if run.Len == step && disk.DataFrom(x.Off, x.End()) == x.End() {
				leaves = leaves[:len(leaves)+step]
				continue
			}
			if err := disk.ReadAt(buf[:x.Len], x.Off); err != nil {
				return nil, fmt.Errorf("reading %d bytes at %d: %w", x.Len, x.Off, err)
			}
			leaves = appendLeaves(leaves, buf[:x.Len])
		}
	}
	return leaves, nil
}

func appendLeaves(leaves []leaf.Leaf, data []byte) []leaf.Leaf {
	for block := range slices.Chunk(data, leaf.BlockSize) {
		leaves = append(leaves, leaf.Of(block))
	}
	return leaves
}

// differing returns those of the blocks whose leaves at the point are not have, divided by their content at the point.
func (s *Source) differing(ctx context.Context, blocks []int64, have []leaf.Leaf) (data, zero []int64, err error) {
	spans, err := s.spans(ctx, blocks, nil)
	if err != nil {
		return nil, nil, err
	}
	var suspects []int64
	var leaves []leaf.Leaf
	for i, x := range spans {
		if sumOf(spanAt(have, i), 0) != x.sum {
			suspects, leaves = append(suspects, spanAt(blocks, i)...), append(leaves, spanAt(have, i)...)
		}
	}
	spans, err = s.spans(ctx, suspects, leaves)
	for i, x := range spans {
		if sumOf(spanAt(leaves, i), x.differs) != x.sum { // two short hashes are equal by chance
			if x, err = s.exactSpan(ctx, spanAt(suspects, i), spanAt(leaves, i)); err != nil {
				break
			}
		}
		for k, b := range spanAt(suspects, i) {
			if x.zero>>k&1 != 0 {
				zero = append(zero, b)
			} else if x.differs>>k&1 != 0 {
				data = append(data, b)
			}
		}
	}
	return data, zero, err
}

func spanAt[T int64 | leaf.Leaf](list []T, i int) []T {
	return list[i*spanBlocks : min((i+1)*spanBlocks, len(list))]
}

// spans has the provider compare some blocks with the short hashes of have, which may be nil.
func (s *Source) spans(ctx context.Context, blocks []int64, have []leaf.Leaf) (spans []span, err error) {
	if len(blocks) == 0 {
		return nil, nil
	}
	request := &rpc.CompareBlocksRequest{Point: s.point, Volume: s.volume.UUID[:], Blocks: encodeRuns(runsOf(blocks))}
	if have != nil {
		var hashes []byte
		for _, l := range have {
			hashes = binary.LittleEndian.AppendUint16(hashes, shortHash(l))
		}
		request.Hashes = compress(hashes)
	}
	reply, err := call(ctx, s, request, rpc.BlocksClient.CompareBlocks, Server.CompareBlocks)
	if err != nil {
		return nil, err
	}
	b, err := expand(reply.GetSpans(), (len(blocks)+spanBlocks-1)/spanBlocks*spanBytes)
	for x := range slices.Chunk(b, spanBytes) {
		spans = append(spans, span{binary.LittleEndian.Uint64(x), binary.LittleEndian.Uint64(x[8:]), binary.LittleEndian.Uint64(x[16:])})
	}
	return spans, err
}

// exactSpan compares the whole leaves of one span.
func (s *Source) exactSpan(ctx context.Context, blocks []int64, have []leaf.Leaf) (x span, err error) {
	want, err := s.leaves(ctx, runsOf(blocks))
	for i, l := range want {
		if l != have[i] {
			x.mark(i, l)
		}
	}
	return x, err
}

func (s *Source) leaves(ctx context.Context, runs ranges.Set) ([]leaf.Leaf, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return s.localServer().leaves(ctx, s.point, s.volume.UUID[:], runs)
}
