package blocksync

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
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
	Compared int64      // bytes that were hashed to find it
	Found    leaf.State // of the disk as it is; only from Compare

	data, zero roaring64.Bitmap // the blocks, by their content at the point
	state      leaf.State       // of the disk without these blocks
	equal      int64            // in one step of a comparison, the bytes that need no write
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
	return d.rangesOf(roaring64.Or(&d.data, &d.zero))
}

// DataRanges is like Ranges, without the blocks that are zero at the point.
func (d *Difference) DataRanges() iter.Seq[target.Range] { return d.rangesOf(&d.data) }

func (d *Difference) rangesOf(set *roaring64.Bitmap) iter.Seq[target.Range] {
	return func(yield func(target.Range) bool) {
		for blocks := range batches(set, readBlocks) {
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

// Compare reads all of a disk, except for its holes. progress is called with the bytes compared so far, one call at a time.
func (s *Source) Compare(ctx context.Context, disk SparseReader, progress func(done int64)) (*Difference, error) {
	return s.difference(ctx, disk, nil, progress)
}

// CompareSince is like Compare for a disk that holds the volume at the older point since, where its state hash was state. It reads only
// the blocks that have changed since then.
func (s *Source) CompareSince(ctx context.Context, disk SparseReader, since *rpc.Point, state leaf.State) (*Difference, error) {
	changes, err := s.ChangesSince(ctx, since)
	if err != nil {
		return nil, err
	}
	changes.State = state
	return s.difference(ctx, disk, changes, func(int64) {})
}

// difference adds up the steps of a comparison.
func (s *Source) difference(ctx context.Context, disk SparseReader, changes *Changes, progress func(done int64)) (*Difference, error) {
	d, done := &Difference{size: s.size}, int64(0)
	return d, s.compare(ctx, s.destination(disk), changes, func(step *Difference) {
		d.data.Or(&step.data)
		d.zero.Or(&step.zero)
		d.state, d.Compared = d.state.Plus(step.state), d.Compared+step.Compared
		d.Found = d.Found.Plus(step.Found)
		done += step.equal + step.Bytes()
		progress(min(done, s.size))
	})
}

func (s *Source) destination(disk SparseReader) Destination {
	return Destination{Size: s.size, DataFrom: disk.DataFrom, Read: disk.ReadAt}
}

func sequence(first, end int64) (blocks []int64) {
	for b := first; b < end; b++ {
		blocks = append(blocks, b)
	}
	return blocks
}

// compare compares the changes, or everything if changes is nil. It calls visit with the result of each step, one call at a time.
func (s *Source) compare(ctx context.Context, dst Destination, changes *Changes, visit func(*Difference)) error {
	var mu sync.Mutex
	report := func(d *Difference) {
		mu.Lock()
		defer mu.Unlock()
		visit(d)
	}
	workers, working := errgroup.WithContext(ctx)
	workers.SetLimit(batchesInFlight)
	all := s.outsideHoles(working, dst, func(n int64) { report(&Difference{equal: n}) })
	if changes != nil {
		all = batches(&changes.blocks, compareBlocks)
		report(&Difference{state: changes.State})
	}
	for blocks := range all {
		if working.Err() != nil {
			break
		}
		workers.Go(func() error {
			d, err := s.compareBatch(working, dst, blocks, changes != nil)
			if err == nil {
				report(d)
			}
			return err
		})
	}
	return cmp.Or(workers.Wait(), ctx.Err())
}

// outsideHoles yields the blocks of dst in batches, except for long holes that both sides have, whose bytes it passes to skipped.
func (s *Source) outsideHoles(ctx context.Context, dst Destination, skipped func(n int64)) iter.Seq[[]int64] {
	return func(yield func([]int64) bool) {
		for first, end := int64(0), blockdiff.Blocks(dst.Size); first < end; first += compareBlocks {
			off, hole := first*leaf.BlockSize, int64(0)
			if data := dst.DataFrom(off, min(dst.Size, off+extentBytesMax)); data-off >= compareBlocks*leaf.BlockSize {
				hole = (s.DataFrom(ctx, off, data) - off) / leaf.BlockSize
			}
			skipped(hole * leaf.BlockSize)
			if first += hole; !yield(sequence(first, min(first+compareBlocks, end))) {
				return
			}
		}
	}
}

// compareBatch compares some blocks. The state hash of the result is the share of the equal blocks. If counted is set, the caller
// already has the share of all blocks, and the result only removes that of the differing ones.
func (s *Source) compareBatch(ctx context.Context, dst Destination, blocks []int64, counted bool) (*Difference, error) {
	have, err := dst.hash(ctx, blocks)
	if err != nil {
		return nil, err
	}
	inside, _ := slices.BinarySearch(blocks, blockdiff.Blocks(s.size))
	data, zero, err := s.differing(ctx, blocks[:inside], have[:inside])
	d := &Difference{Compared: int64(len(blocks)) * leaf.BlockSize, size: dst.Size}
	for i, b := range blocks {
		if !counted {
			d.Found = d.Found.Replace(s.volume, uint64(b), 0, have[i])
		}
		if _, found := slices.BinarySearch(data, b); found {
			d.data.Add(uint64(b))
		} else if _, found := slices.BinarySearch(zero, b); found || i >= inside && have[i] != 0 {
			d.zero.Add(uint64(b))
		} else {
			d.equal += sizeOf(blocks[i:i+1], dst.Size)
			continue
		}
		d.state = d.state.Replace(s.volume, uint64(b), have[i], 0)
	}
	d.state = d.state.Plus(d.Found)
	return d, err
}

// hash returns the leaves of some blocks.
func (dst Destination) hash(ctx context.Context, blocks []int64) ([]leaf.Leaf, error) {
	source := dst.Leaves
	if source == nil {
		source = blockdiff.Hashed(dst.Read, dst.Size, make([]byte, min(len(blocks)*leaf.BlockSize, blockdiff.RunBytesMax)))
	}
	leaves := make([]leaf.Leaf, len(blocks))
	for at, x := range pieces(blocks, dst.Size) {
		if dst.Leaves == nil && x.Len == blockdiff.RunBytesMax && dst.DataFrom(x.Off, x.End()) == x.End() {
			continue
		}
		part, err := source(ctx, x.Off/leaf.BlockSize, blockdiff.Blocks(x.Len))
		if errors.As(err, new(*target.MediumError)) {
			part = slices.Repeat([]leaf.Leaf{leaf.Bad}, int(blockdiff.Blocks(x.Len)))
		} else if err != nil {
			return nil, fmt.Errorf("reading %d bytes at %d: %w", x.Len, x.Off, err)
		}
		copy(leaves[at/leaf.BlockSize:], part)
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

// Leaves returns the source of the volume's leaves. Blocks beyond its end are zero.
func (s *Source) Leaves() blockdiff.Source {
	return blockdiff.Padded(func(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
		return s.leaves(ctx, ranges.Set{{Off: first, Len: count}})
	}, s.size)
}

func (s *Source) leaves(ctx context.Context, runs ranges.Set) ([]leaf.Leaf, error) {
	return s.localServer().leaves(ctx, s.point, s.volume.UUID[:], runs)
}
