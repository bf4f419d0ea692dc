package seed

import (
	"context"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// Reader reads a seed from the start of any block, until the context of Closest ends. It is safe
// for concurrent use.
type Reader func(p []byte, off int64) error

// ReadAt implements blocksync.Reader.
func (r Reader) ReadAt(p []byte, off int64) error { return r(p, off) }

// Closest returns the seed that has the most in common with a volume of a size, or nil. It compares
// a sample of blocks, for which leavesOf returns the volume's leaves. The choice is kept until the
// seeds change.
func (s *Set) Closest(ctx context.Context, volume ident.VolumeID, size int64, leavesOf func(ascending []int64) ([]leaf.Leaf, error)) (_ Reader, err error) {
	s.mu.Lock()
	if s.chosen == nil {
		s.chosen = map[ident.VolumeID]*seed{}
	}

	chosen, all := s.chosen, s.allLocked()
	d, known := chosen[volume]
	s.mu.Unlock()

	if !known {
		if d, err = closest(all, size, leavesOf); err != nil {
			return nil, err
		}
		s.mu.Lock()
		chosen[volume] = d
		s.mu.Unlock()
	}

	if d == nil {
		return nil, nil
	}
	return func(p []byte, off int64) error { return s.read(ctx, d, p, off) }, nil
}

func closest(all []*seed, size int64, leavesOf func([]int64) ([]leaf.Leaf, error)) (best *seed, _ error) {
	var samples []int64
	for _, d := range all {
		samples = append(samples, d.Samples...)
	}

	slices.Sort(samples)
	samples = slices.DeleteFunc(slices.Compact(samples), func(block int64) bool { return block < 0 || block >= size/blockSize })
	sampled, err := leavesOf(samples)
	if err != nil {
		return nil, err
	}

	var most int64
	for _, d := range all {
		var blocks []uint64
		var leaves []leaf.Leaf
		for _, block := range d.Samples {
			if i, found := slices.BinarySearch(samples, block); found {
				blocks, leaves = append(blocks, uint64(block)), append(leaves, sampled[i])
			}
		}
		if common := int64(len(d.matches(blocks, leaves))) * d.Blocks / int64(max(1, len(d.Samples))); common > most {
			best, most = d, common
		}
	}

	return best, nil
}
