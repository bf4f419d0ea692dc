package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
)

// WaitApplied returns when this node has taken in the point, or a later one of its timeline, and each of the given disks
// shows it or a later one. They are disks of the group; one that SetDisks has not named yet is waited for too. A disk in
// conflict ends the wait with its error: it does not get there by waiting. So does the end of ctx.
func (s *Set) WaitApplied(ctx context.Context, p ident.Point, disks ...ident.UUID) error {
	g, err := s.groups.Get(p.Group)
	if err != nil {
		return err
	}
	for {
		news, latched := g.Watch()
		done, err := s.applied(g, p, disks)
		if done || err != nil {
			return err
		}
		if err := s.disks.Prioritize(ctx, disks, news); err != nil {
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
