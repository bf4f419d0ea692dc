package seed

import (
	"context"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockref"
)

// A seed's table has unkeyed leaves, because a seed is often added before its cluster has a key. A
// keyed query is therefore answered from the image. The blocks that match are read again for their
// pack soon afterwards.

const (
	probeBlocks = 32  // read of each seed, to choose the one that is searched
	runBlocks   = 256 // read at once
)

// findKeyed is Find for a query with keyed leaves. It reads a few blocks of each seed, and all
// queried blocks only of the most promising one.
func (s *Set) findKeyed(ctx context.Context, all []*seed, q blockref.SeedQuery) (uint64, []int) {
	var best *seed
	var bestCandidates []int
	estimates := map[*seed]int{}
	for _, d := range all {
		candidates := d.withData(q.Blocks)
		probes := make([]int, min(len(candidates), probeBlocks))
		for i := range probes {
			probes[i] = candidates[i*len(candidates)/len(probes)]
		}

		estimates[d] = len(d.matchesKeyed(ctx, q, probes)) * len(candidates) / max(len(probes), 1)
		if estimates[d] > estimates[best] {
			best, bestCandidates = d, candidates
		}
	}

	if best == nil {
		return 0, nil
	}

	// Sweep compares the seeds by their hits, so all of them count by their estimates.
	for d, n := range estimates {
		if n > 0 {
			s.noteHits(d, q.Volume.String(), n)
		}
	}
	return best.id, best.matchesKeyed(ctx, q, bestCandidates)
}

// withData returns the indexes of the blocks that are not zero in d.
func (d *seed) withData(blocks []uint64) (indexes []int) {
	zero := d.matches(blocks, make([]leaf.Leaf, len(blocks)))
	for i := range blocks {
		if _, isZero := slices.BinarySearch(zero, i); !isZero {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// matchesKeyed returns those of the ascending indexes at which the image has the leaves of q. It
// stops at the first error, which the image reports itself.
func (d *seed) matchesKeyed(ctx context.Context, q blockref.SeedQuery, indexes []int) (hits []int) {
	var data []byte
	for len(indexes) > 0 {
		first, n := q.Blocks[indexes[0]], 1
		for n < min(len(indexes), runBlocks) && q.Blocks[indexes[n]] == first+uint64(n) {
			n++
		}

		data = slices.Grow(data[:0], n*blockSize)[:n*blockSize]
		if ctx.Err() != nil || d.read(ctx, data, int64(first)*blockSize) != nil {
			return hits
		}

		for k, l := range q.Scheme.Append(nil, int64(first), data) {
			if l != 0 && l == q.Leaves[indexes[k]] {
				hits = append(hits, indexes[k])
			}
		}
		indexes = indexes[n:]
	}

	return hits
}
