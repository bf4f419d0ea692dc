package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
)

// WaitApplied returns when this node has taken in the point, or a later one of its timeline, and each of the given disks
// shows it or a later one. They are disks of the group; one that SetDisks has not named yet is waited for too. A disk in
// conflict ends the wait with its error: it does not get there by waiting. So does the end of ctx.
func (s *Set) WaitApplied(ctx context.Context, p ident.Point, disks ...ident.UUID) error {
	g, err := s.groups.get(p.Group)
	if err != nil {
		return err
	}
	for {
		news, latched := g.watch()
		done, err := s.applied(g, p, disks)
		if done || err != nil {
			return err
		}
		if err := s.disks.hurry(ctx, disks, news); err != nil {
			return errors.Join(fmt.Errorf("wait for point %v: %w", p, err), latched)
		}
	}
}

// hurry returns when there is news of a group. Until then its disks go before others.
func (t *disks) hurry(ctx context.Context, disks []ident.UUID, news <-chan struct{}) error {
	t.mu.Lock()
	for _, id := range disks {
		if f := t.byID[id]; f != nil {
			defer f.d.Hurry()()
		}
	}
	t.mu.Unlock()
	select {
	case <-news:
		return nil
	case <-t.s.ctx.Done():
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Set) applied(g *group, p ident.Point, disks []ident.UUID) (bool, error) {
	newest := g.latest()
	number, err := s.stores.reached(newest, p)
	if err != nil || number == 0 {
		return false, err
	}
	return s.disks.reached(g, disks, number)
}

// reached returns the number that a disk must show to show p or a later point of its timeline; 0 if p was not taken in.
func (s *stores) reached(newest *stored, p ident.Point) (uint64, error) {
	if newest == nil {
		return 0, nil
	}
	if newest.Point.Point == p {
		return newest.Number, nil
	}
	rec, err := s.index.Points.Lookup(p)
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

func isNoPoint(err error) bool { return errors.Is(err, index.ErrNoPoint) }
