package store

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/replicate/chain"
)

// Point is a point of this node with its commit.
type Point struct {
	*index.Point
	Decoded *chain.Commit
}

func NewPoint(p *index.Point) (*Point, error) {
	c, err := chain.DecodeCommit(p.Commit)
	if err != nil {
		return nil, fmt.Errorf("%w: commit of point %d: %w", index.ErrDamaged, p.Number, err)
	}
	return &Point{Point: p, Decoded: c}, nil
}

// State returns the volume's entry in the commit, nil if it is not part of the point.
func (h *Point) State(v ident.VolumeID) *chain.VolumeState {
	for i := range h.Decoded.Volumes {
		if h.Decoded.Volumes[i].Volume == v {
			return &h.Decoded.Volumes[i]
		}
	}
	return nil
}

// Complete reports whether the volume is part of the point, and its first sync was through.
func (h *Point) Complete(v ident.VolumeID) bool {
	st := h.State(v)
	return st != nil && !st.Partial && h.Find(v) != nil
}

// Reached returns the number that a disk must show to show p or a later point of its timeline; 0 if p was not taken in.
func (s *Store) Reached(newest *Point, p ident.Point) (uint64, error) {
	if newest == nil {
		return 0, nil
	}
	if newest.Point.Point == p {
		return newest.Number, nil
	}
	rec, err := s.Index.Points.Lookup(p)
	if err == nil && rec.Number > newest.Number {
		return 0, nil // it is in the index, and not yet what disks and readers go by
	}
	if err == nil {
		return rec.Number, nil
	}
	if !errors.Is(err, index.ErrNoPoint) {
		return 0, err
	}
	if newest.Timeline == p.Timeline && newest.End >= p.End {
		return newest.Number, nil // p was forgotten; what came after it counts
	}
	return 0, nil
}
