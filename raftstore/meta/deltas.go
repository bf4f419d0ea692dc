package meta

import (
	"crypto/sha256"
	"fmt"
	"iter"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// wholeEvery bounds the length of delta chains. To save memory, a point stores its commit as a
// delta against the preceding point in the tree. The first point in each run of wholeEvery numbers
// stores the full commit, so rebuilding a commit never reads more points than that.
const wholeEvery = 256

// ErrDelta means that a delta does not describe a commit that builds on the head. The sender must
// send the full commit to get a definite answer. ErrDelta wraps rpc.ErrBadRequest, which is also
// the answer of nodes without delta support.
var ErrDelta = fmt.Errorf("%w: the commit is a delta, and not one against the head; send it whole", rpc.ErrBadRequest)

// DeltaCommit is a ShiftedCommit whose Data is a delta against the head.
type DeltaCommit struct{ ShiftedCommit }

func (*DeltaCommit) Kind() Kind { return KindDeltaCommit }

func (m *DeltaCommit) apply(s *State, _ uint64) Result {
	c, whole, err := s.PointsOf(m.Group).Head().Next(m.Data)
	if err != nil {
		return Result{Err: err}
	}
	return m.makePoint(s, c, whole, m.Shift)
}

// Next decodes data, which is a full commit or a delta against e, and also returns the commit's
// canonical encoding. It fails with ErrDelta or rpc.ErrBadRequest.
func (e Entry) Next(data []byte) (c *chain.Commit, whole []byte, err error) {
	if whole, err = chain.Expand(data, singleCommit(e.Data)); err == nil {
		c, err = chain.DecodeCommit(whole)
	}
	switch {
	case chain.IsDelta(data) && (err != nil || c.Previous != e.Point):
		return nil, nil, ErrDelta
	case err != nil:
		return nil, nil, fmt.Errorf("%w: %w", rpc.ErrBadRequest, err)
	}
	return c, whole, nil
}

func singleCommit(commit string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) { yield([]byte(commit)) }
}

// expand is chain.Expand for commits that the State has already accepted. If expansion fails, which
// takes a forged snapshot, it returns the delta unchanged, and decoding that fails later.
func expand(commit string, before iter.Seq[[]byte]) string {
	if chain.IsDelta(commit) {
		if b, err := chain.Expand([]byte(commit), before); err == nil {
			return string(b)
		}
	}
	return commit
}

// fullCommit returns the canonical encoding of the commit of a point in the tree.
func (ps *Points) fullCommit(s packedPoint) string {
	return expand(ps.unpack(s).commit, func(yield func([]byte) bool) {
		for o := range ps.tree.Descend(s) {
			if packedLess(o, s) && !yield([]byte(ps.unpack(o).commit)) {
				return
			}
		}
	})
}

// setCommit replaces the stored form (full or delta) of a point's commit.
func (ps *Points) setCommit(s packedPoint, commit string) {
	p := ps.unpack(s)
	p.commit = commit
	next := ps.pack(p)
	ps.tree.Set(next)
	if ps.newest.of == s {
		ps.newest.of = next
	}
}

// insert adds a point to the tree. p.commit must be the full commit.
func (ps *Points) insert(p point) packedPoint {
	whole, key := p.commit, packedPoint{timeline: p.timeline, end: p.end}
	if next, ok := ps.tree.SeekNext(key); ok { // out of order, which a damaged store can cause
		ps.setCommit(next, ps.fullCommit(next))
	} else if last, ok := ps.tree.Back(); ok && packedLess(last, key) && last.number()/wholeEvery == p.number/wholeEvery {
		p.commit = storedForm(whole, ps.entry(last).Data)
	}
	s := ps.pack(p)
	ps.tree.Set(s)
	ps.newest = newest{s, whole, sha256.Sum256([]byte(whole))}
	return s
}

// storedWholeBelow is the length in bytes from which a commit may be stored as a delta.
const storedWholeBelow = 512

// storedForm returns whole, or its delta against before. It does not use a delta merely to omit the
// key, because every read of the commit would then go back to the start of its chain.
func storedForm(whole, before string) string {
	if len(whole) < storedWholeBelow {
		return whole
	}
	if delta := chain.Delta([]byte(whole), []byte(before)); len(whole)-len(delta) > leaf.KeyBytes {
		return string(delta)
	}
	return whole
}

// newest caches the full commit of the point inserted last, because every commit and status request
// reads the head.
type newest struct {
	of     packedPoint
	commit string
	digest ident.Digest
}

// remove deletes a point from the tree. If the next point is a delta, the removed commit is merged
// into it.
func (ps *Points) remove(key packedPoint) {
	s, _ := ps.tree.Delete(key)
	if next, ok := ps.tree.SeekNext(s); ok && next.delta() {
		ps.setCommit(next, expand(ps.unpack(next).commit, singleCommit(ps.unpack(s).commit)))
	}
}
