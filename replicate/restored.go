package replicate

import (
	"context"
	"math"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// ExpectPoint says that the next epochs return the volumes to the group's point with a number. Blocks that this point has at the same
// place are then referenced instead of sent. It is only a hint, and 0 ends it. It is safe for concurrent use.
func (s *Shipper) ExpectPoint(number uint64) { s.ExpectPointUntil(number, math.MaxUint64) }

// ExpectPointUntil is like ExpectPoint, but the hint ends by itself when the writes up to end are committed.
func (s *Shipper) ExpectPointUntil(number uint64, end ident.Seq) {
	s.dedup.expected.Store(&expectedPoint{number, end})
}

type expectedPoint struct {
	number uint64
	until  ident.Seq
}

// pointFinder is implemented by a Deduplicator that can look in a certain point.
type pointFinder interface {
	// inPoint returns a Deduplicator whose Find looks for each leaf at its block in the point with a number.
	inPoint(number uint64, blocks []int64) Deduplicator
}

func (r *Remote) inPoint(number uint64, blocks []int64) Deduplicator {
	return remotePoint{r, number, blocks}
}

type remotePoint struct {
	*Remote
	number uint64
	blocks []int64 // ascending
}

// Find implements Deduplicator.
func (p remotePoint) Find(ctx context.Context, group ident.GroupID, term uint64, leaves []leaf.Leaf, locations []pack.Location) (DedupChallenge, error) {
	q := &rpc.FindRequest{Group: group.UUID[:], Term: term, Point: p.number}
	var previous int64
	for _, b := range p.blocks {
		q.Steps, previous = append(q.Steps, uint64(b-previous)), b
	}
	return p.find(ctx, q, leaves, locations)
}
