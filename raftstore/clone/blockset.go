package clone

import (
	"math"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/tidwall/btree/v2"

	"github.com/weirstor/weir/intercept/leaf"
)

// longRun is the minimum number of blocks that are stored as a single run: 1 MiB.
const longRun = 256

// blockSet is a set of blocks. A long run takes constant space, and scattered blocks take at most
// two bytes each. The zero value is empty. Concurrent reads are safe.
type blockSet struct {
	long   btree.Map[uint64, uint64] // maps the end of each long run to its first block; runs are not adjacent
	inLong uint64                    // number of blocks in long
	short  roaring64.Bitmap          // all other blocks
}

func (s *blockSet) count() uint64 { return s.inLong + s.short.GetCardinality() }

// longFrom returns the first long run that ends at or after b. If there is none, both results are
// math.MaxUint64.
func (s *blockSet) longFrom(b uint64) (first, end uint64) {
	end, first, found := s.long.Seek(b)
	if !found {
		return math.MaxUint64, math.MaxUint64
	}
	return first, end
}

func (s *blockSet) add(first, count uint64) {
	end := first + count
	f, e := s.longFrom(first)
	if count < longRun && f > end {
		s.short.AddRange(first, end)
		return
	}

	s.short.RemoveRange(first, end)
	for ; f <= end; f, e = s.longFrom(first) {
		s.long.Delete(e)
		s.inLong -= e - f
		first, end = min(first, f), max(end, e)
	}

	s.long.Set(end, first)
	s.inLong += end - first
}

// run reports whether block first is in the set. The same is true of the n blocks starting at
// first, where 1 <= n <= limit.
func (s *blockSet) run(first, limit uint64) (in bool, n uint64) {
	f, e := s.longFrom(first + 1)
	if f <= first {
		return true, min(e-first, limit)
	}

	for n < limit && s.short.Contains(first+n) {
		n++
	}

	if n > 0 || limit == 1 {
		return n > 0, max(n, 1)
	}

	it := s.short.Iterator()
	if it.AdvanceIfNeeded(first); it.HasNext() {
		f = min(f, it.PeekNext())
	}
	return false, min(f-first, limit)
}

// each calls f with the runs of the set in order.
func (s *blockSet) each(f func(first, count uint64)) {
	var run leaf.Run
	put := func(first, count uint64) {
		if first != run.First+run.Count {
			if run.Count > 0 {
				f(run.First, run.Count)
			}
			run = leaf.Run{First: first}
		}
		run.Count += count
	}

	short := s.short.Iterator()
	upTo := func(first, end uint64) {
		for short.HasNext() && short.PeekNext() < first {
			put(short.Next(), 1)
		}
		put(first, end-first)
	}

	for end, first := range s.long.All() {
		upTo(first, end)
	}
	upTo(math.MaxUint64, math.MaxUint64)
}
