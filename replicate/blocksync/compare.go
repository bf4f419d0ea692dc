package blocksync

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// SparseReader is a disk that is compared with a Source. It must be readable up to the size of the
// volume.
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

// limitedBlocks is the number of blocks in a request that makes the node read their content. It is
// small, because the call has a time limit, and the content may be in a slow bucket.
const limitedBlocks = compareBlocks / batchesInFlight

// Compare reads all of a disk, except for its holes. progress is called with the bytes compared so
// far, one call at a time.
func (s *Source) Compare(ctx context.Context, disk SparseReader, progress func(done int64)) (*Difference, error) {
	return s.difference(ctx, disk, nil, progress)
}

// CompareSince is like Compare for a disk that holds the volume at the other point since, where its
// state hash was state in scheme. It reads only the blocks whose content or leaf function differs
// between the points.
func (s *Source) CompareSince(ctx context.Context, disk SparseReader, since *rpc.Point, state leaf.State,
	scheme leaf.Scheme) (*Difference, error) {
	changes, err := s.ChangesSince(ctx, since)
	if err != nil {
		return nil, err
	}
	changes.State = state
	changes.Scheme = scheme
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

func sequence(first, end int64) []int64 {
	blocks := make([]int64, 0, max(0, end-first))
	for b := first; b < end; b++ {
		blocks = append(blocks, b)
	}
	return blocks
}

// compare compares the changes, or everything if changes is nil. It calls visit with the result of
// each step, one call at a time.
func (s *Source) compare(ctx context.Context, dst Destination, changes *Changes, visit func(*Difference)) error {
	c := Comparison{
		Local:   Local{Size: dst.Size, DataFrom: dst.DataFrom, Reads: dst.Leaves == nil},
		Confirm: dst.Read,
		hash:    s.hasherOf(dst),
	}

	if changes != nil {
		state, err := s.stateOf(ctx, dst, changes)
		if err != nil {
			return err
		}
		c.Only = &changes.blocks
		visit(&Difference{state: state})
	}

	return s.Scan(ctx, c, func(b *Batch) error {
		visit(s.stepOf(b, dst.Size, changes != nil))
		return nil
	})
}

// stepOf returns the differences in a batch of a disk that has size bytes. The state hash of the
// result is the share of the equal blocks. If counted is set, the caller already has the share of
// all blocks, and the result only removes that of the differing ones.
func (s *Source) stepOf(b *Batch, size int64, counted bool) *Difference {
	d := &Difference{
		Compared: int64(len(b.Blocks)) * leaf.BlockSize,
		size:     size,
		equal:    b.Bytes - sizeOf(b.Data, size) - sizeOf(b.Zero, size),
	}

	for _, block := range b.Data {
		d.data.Add(uint64(block))
	}

	for _, block := range b.Zero {
		d.zero.Add(uint64(block))
	}

	for i, block := range b.Blocks {
		if !counted {
			d.Found = d.Found.Replace(s.volume, uint64(block), 0, b.Have[i])
		}
		if b.Differs(block) {
			d.state = d.state.Replace(s.volume, uint64(block), b.Have[i], 0)
		}
	}

	d.state = d.state.Plus(d.Found)
	return d
}

// hasherOf returns a function that returns the leaves of some blocks of dst.
func (s *Source) hasherOf(dst Destination) func(context.Context, []int64) ([]leaf.Leaf, error) {
	return func(ctx context.Context, blocks []int64) ([]leaf.Leaf, error) { return dst.hash(ctx, s.scheme, blocks) }
}

func (dst Destination) hash(ctx context.Context, scheme leaf.Scheme, blocks []int64) ([]leaf.Leaf, error) {
	source := dst.Leaves
	if source == nil {
		source = blockdiff.Hashed(scheme, dst.Read, dst.Size, make([]byte, min(len(blocks)*leaf.BlockSize, blockdiff.RunBytesMax)))
	}

	leaves := make([]leaf.Leaf, len(blocks))
	for at, x := range pieces(blocks, dst.Size) {
		mayBeHole := dst.Leaves == nil && dst.DataFrom != nil && x.Len == blockdiff.RunBytesMax
		if mayBeHole && dst.DataFrom(x.Off, x.End()) == x.End() {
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
