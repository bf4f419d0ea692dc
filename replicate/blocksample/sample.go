package blocksample

import (
	"hash/maphash"
	"maps"
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/leaf"
)

// hashesMax bounds a sample. The standard error of its estimate is then about 2 %.
const hashesMax = 4096

var seed = maphash.MakeSeed()

// Sample stands for the blocks that were added to it. The zero value is empty. It is safe for
// concurrent use.
type Sample struct {
	mu     sync.Mutex
	bytes  int64  // of all blocks, including duplicates
	mask   uint64 // a hash with any of these bits set is left out
	hashes map[uint64]struct{}
}

// Add adds the blocks of p, which begins at a block boundary.
func (s *Sample) Add(p []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hashes == nil {
		s.hashes = map[uint64]struct{}{}
	}

	s.bytes += int64(len(p))
	for block := range slices.Chunk(p, leaf.BlockSize) {
		if hash := maphash.Bytes(seed, block); hash&s.mask == 0 {
			s.hashes[hash] = struct{}{}
		}
	}

	for len(s.hashes) > hashesMax {
		s.mask = s.mask<<1 | 1
		maps.DeleteFunc(s.hashes, func(hash uint64, _ struct{}) bool { return hash&s.mask != 0 })
	}
}

// Duplicates estimates, for each sample, the bytes of the blocks that were added before, to that
// sample or to an earlier one in the list. A sample may be nil.
func Duplicates(samples []*Sample) []int64 {
	seen := map[uint64]bool{}
	var mask uint64 // of the thinnest sample so far, because only those blocks can be compared
	out := make([]int64, len(samples))
	for i, s := range samples {
		if s == nil {
			continue
		}

		s.mu.Lock()
		mask |= s.mask
		var distinct int64
		for hash := range s.hashes {
			if hash&mask == 0 && !seen[hash] {
				seen[hash] = true
				distinct += int64(mask+1) * leaf.BlockSize
			}
		}
		out[i] = max(s.bytes-distinct, 0)
		s.mu.Unlock()
	}
	return out
}

// Overlap estimates the fraction of the bytes of later that are duplicates only because of earlier.
// It returns 1 if either sample is nil or empty.
func Overlap(earlier, later *Sample) float64 {
	if earlier.size() == 0 || later.size() == 0 {
		return 1
	}

	alone, both := Duplicates([]*Sample{later})[0], Duplicates([]*Sample{earlier, later})[1]
	return float64(max(both-alone, 0)) / float64(later.size())
}

func (s *Sample) size() int64 {
	if s == nil {
		return 0
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes
}
