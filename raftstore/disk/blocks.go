package disk

import (
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// Every ranges.Set in this package counts blocks, not bytes.

// blockRange returns the set of count blocks that starts at first.
func blockRange(first, count uint64) ranges.Set {
	return ranges.Set{{Off: int64(first), Len: int64(count)}}
}

// conflictExtents returns the byte ranges of the blocks, at most ConflictsMax, on a disk of size
// bytes.
func conflictExtents(blocks ranges.Set, size int64) (out []target.Extent) {
	for _, r := range blocks {
		off := r.Off * leaf.BlockSize
		if len(out) == ConflictsMax || off >= size {
			break
		}
		out = append(out, target.Extent{Off: off, Len: min(r.Len*leaf.BlockSize, size-off)})
	}
	return out
}

// eachStep calls f, in ascending order, with contiguous pieces of at most stepBlocks of the blocks.
func eachStep(blocks ranges.Set, f func(first, count uint64) error) error {
	for _, r := range blocks {
		for first := r.Off; first < r.End(); first += stepBlocks {
			if err := f(uint64(first), uint64(min(r.End()-first, stepBlocks))); err != nil {
				return err
			}
		}
	}
	return nil
}

// appendRange adds a range to the list of a Status or Report, merging adjacent ranges and keeping
// at most ConflictsMax.
func appendRange(list []target.Extent, off, n int64) []target.Extent {
	if k := len(list) - 1; k >= 0 && list[k].Off+list[k].Len == off {
		list[k].Len += n
		return list
	}
	if len(list) == ConflictsMax {
		return list
	}
	return append(list, target.Extent{Off: off, Len: n})
}
