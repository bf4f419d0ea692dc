package store

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/replicate/chain"
)

// Point is a point in the index together with its decoded commit. It is immutable.
type Point struct {
	*index.Point
	Decoded *chain.Commit
}

// NewPoint decodes the commit of p. It returns index.ErrDamaged if that fails.
func NewPoint(p *index.Point) (*Point, error) {
	c, err := chain.DecodeCommit(p.Commit)
	if err != nil {
		return nil, fmt.Errorf("%w: commit of point %d: %w", index.ErrDamaged, p.Number, err)
	}
	return &Point{Point: p, Decoded: c}, nil
}

// State returns the volume's entry in the commit, or nil if the volume is not part of the point.
func (h *Point) State(v ident.VolumeID) *chain.VolumeState {
	for i := range h.Decoded.Volumes {
		if h.Decoded.Volumes[i].Volume == v {
			return &h.Decoded.Volumes[i]
		}
	}
	return nil
}

// Complete reports whether the volume is part of the point and had finished its first sync.
func (h *Point) Complete(v ident.VolumeID) bool {
	st := h.State(v)
	return st != nil && !st.Partial && h.Find(v) != nil
}

// Reached returns the point number that a standby disk must reach to be at p or at a later point of
// p's timeline. newest is the group's newest point. The result is 0 if p has not been ingested.
func (s *Store) Reached(newest *Point, p ident.Point) (uint64, error) {
	if newest == nil {
		return 0, nil
	}
	if newest.Point.Point == p {
		return newest.Number, nil
	}

	rec, err := s.Index.Points.Lookup(p)
	if err == nil && rec.Number > newest.Number {
		return 0, nil // p is in the index, but disks and readers do not see it yet
	}
	if err == nil {
		return rec.Number, nil
	}
	if !errors.Is(err, index.ErrNoPoint) {
		return 0, err
	}
	if newest.Timeline == p.Timeline && newest.End >= p.End {
		return newest.Number, nil // p has been forgotten, so a later point counts
	}
	return 0, nil
}
