package blockdiff

import (
	"cmp"
	"context"
	"encoding/binary"
	"iter"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
)

// Source returns the leaves of count blocks, starting at block first. It must not change a slice
// that it has returned.
type Source func(ctx context.Context, first, count int64) ([]leaf.Leaf, error)

// RunBytesMax is the length of the longest run that Runs yields.
const RunBytesMax = 1 << 20

// Runs yields the runs of want that differ from have, each with the index of its first leaf. The
// blocks of a run are either all zero or all non-zero in want.
func Runs(want, have []leaf.Leaf) iter.Seq2[int64, []leaf.Leaf] {
	return func(yield func(int64, []leaf.Leaf) bool) {
		for at := 0; at < len(want); {
			end := at
			for end < len(want) && want[end] != have[end] && (want[end] == 0) == (want[at] == 0) && end-at < RunBytesMax/leaf.BlockSize {
				end++
			}
			if end > at && !yield(int64(at), want[at:end]) {
				return
			}
			at = max(end, at+1)
		}
	}
}

// Hashed returns a Source that reads a volume of size bytes through buf and hashes its blocks. The
// length of buf must be a multiple of the block size.
func Hashed(scheme leaf.Scheme, read func(p []byte, off int64) error, size int64, buf []byte) Source {
	return func(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
		out := make([]leaf.Leaf, 0, count)
		for off, end := first*leaf.BlockSize, min((first+count)*leaf.BlockSize, size); off < end; off += int64(len(buf)) {
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			part := buf[:min(int64(len(buf)), end-off)]
			if err := read(part, off); err != nil {
				return nil, err
			}
			out = scheme.Append(out, off/leaf.BlockSize, part)
		}

		return out[:count], nil
	}
}

// Stored returns the Source for a function that fills a slice with the leaves from block first on.
func Stored(scheme leaf.Scheme, fill func(scheme leaf.Scheme, dst []leaf.Leaf, first int64) error) Source {
	return func(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
		out := make([]leaf.Leaf, count)
		return out, cmp.Or(fill(scheme, out, first), ctx.Err())
	}
}

// Sparse returns a Source that does not call s for a request that lies in a hole. dataFrom returns
// the first offset in [off, end) that may hold data, or end.
func Sparse(s Source, dataFrom func(off, end int64) int64) Source {
	return func(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
		if end := (first + count) * leaf.BlockSize; dataFrom(first*leaf.BlockSize, end) == end {
			return make([]leaf.Leaf, count), ctx.Err()
		}
		return s(ctx, first, count)
	}
}

// Padded extends s, the Source of a volume of size bytes, with zero blocks.
func Padded(s Source, size int64) Source {
	return func(ctx context.Context, first, count int64) (out []leaf.Leaf, err error) {
		if n := min(count, Blocks(size)-first); n > 0 {
			if out, err = s(ctx, first, n); err != nil {
				return nil, err
			}
		}
		return append(slices.Clip(out), make([]leaf.Leaf, count-int64(len(out)))...), nil
	}
}

// Decode returns the leaves in b, which holds eight little-endian bytes for each, as in the
// provider's replies.
func Decode(b []byte) []leaf.Leaf {
	out := make([]leaf.Leaf, len(b)/8)
	for i := range out {
		out[i] = leaf.Leaf(binary.LittleEndian.Uint64(b[8*i:]))
	}
	return out
}

// Blocks returns the number of blocks in size bytes, counting a partial one.
func Blocks(size int64) int64 { return (size + leaf.BlockSize - 1) / leaf.BlockSize }

// Block returns block number i of b. The last block may be short.
func Block(b []byte, i int) []byte { return b[i*leaf.BlockSize : min((i+1)*leaf.BlockSize, len(b))] }

// AllZero reports whether all leaves belong to zero blocks.
func AllZero(leaves []leaf.Leaf) bool {
	return !slices.ContainsFunc(leaves, func(l leaf.Leaf) bool { return l != 0 })
}
