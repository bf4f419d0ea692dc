package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
)

// WaitApplied waits until this node has ingested p or a later point of its timeline, and each of the given disks has reached such
// a point. The disks must belong to the group. A disk that SetDisks has not listed yet is waited for too. The wait fails when ctx
// ends, or when a disk is in conflict, because waiting does not resolve a conflict.
func (s *Set) WaitApplied(ctx context.Context, p ident.Point, disks ...ident.UUID) error {
	g, err := s.groups.Get(p.Group)
	if err != nil {
		return err
	}
	for {
		changed, latched := g.Watch()
		done, err := s.applied(g, p, disks)
		if done || err != nil {
			return err
		}
		if err := s.disks.Prioritize(ctx, disks, changed); err != nil {
			return errors.Join(fmt.Errorf("wait for point %v: %w", p, err), latched)
		}
	}
}

func (s *Set) applied(g *group.Group, p ident.Point, disks []ident.UUID) (bool, error) {
	newest := g.Newest()
	number, err := s.store.Reached(newest, p)
	if err != nil || number == 0 {
		return false, err
	}
	return s.disks.Reached(g, disks, number)
}
