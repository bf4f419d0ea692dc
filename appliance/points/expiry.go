package points

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	day         = 24 * time.Hour
	lifetimeMax = 100 * 365 * day
)

// lifetimeOf validates the field expire_seconds of a request.
func lifetimeOf(seconds int64) (group.Lifetime, error) {
	if seconds < 0 || seconds > int64(lifetimeMax/time.Second) {
		return group.Lifetime{}, api.At("expire_seconds", fmt.Errorf("%w: a snapshot must expire within 100 years from now, or never", api.ErrInvalid))
	}
	return group.Lifetime{Keep: time.Duration(seconds) * time.Second}, nil
}

// setMomentLifetime sets the lifetime of a snapshot, and of those that were taken together with it
// in other groups.
func (s *Catalog) setMomentLifetime(ctx context.Context, p groupPoint, life group.Lifetime) error {
	others, err := s.momentSiblings(ctx, p.PointInfo)
	if err != nil {
		return err
	}

	for _, p := range append(others, p) {
		g, err := s.groups.Find(p.group)
		if err == nil {
			err = g.SetLifetime(p.GetName(), ident.Seq(p.GetPoint().GetEnd()), life)
		}
		if err != nil {
			return err
		}
	}

	return nil
}

// dueExpiries returns the expiries of a record that have passed. The newest committed snapshot of a
// schedule is never due, so that a schedule that keeps failing does not lose all its snapshots.
func dueExpiries(r group.Record, id ident.GroupID, committed ident.Seq, now time.Time) (due []group.Expiry) {
	newest := map[string]string{} // by schedule
	for _, e := range r.Expiries {
		if e.Group == id && e.End <= committed && slices.ContainsFunc(r.Schedules, func(s group.Schedule) bool { return s.Name == e.Schedule }) {
			newest[e.Schedule] = e.Name
		}
	}

	for _, e := range r.Expiries {
		if !now.Before(e.At) && newest[e.Schedule] != e.Name {
			due = append(due, e)
		}
	}

	return due
}

// errNotYet reports that a snapshot does not expire yet, although its time has passed on the
// gateway's clock.
var errNotYet = errors.New("it has not expired by the provider's clock, or is not committed yet")

// expire deletes the snapshot that e refers to, if it still exists, and removes e. The provider's
// clock must agree that the time has passed, so that a wrong clock at the gateway deletes nothing.
// A snapshot of several groups is deleted in all of them or in none.
func (s *Catalog) expire(ctx context.Context, g *group.Group, e group.Expiry) error {
	s.expiring.Lock()
	defer s.expiring.Unlock()

	release, err := g.ReservePointName(e.Name)
	if err != nil {
		return err
	}
	defer release()

	if !slices.Contains(g.Record.Get().Expiries, e) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, momentTimeout)
	defer cancel()

	p, now, err := s.findExpiring(ctx, g, e)
	switch {
	case p == nil:
		return err
	case !now.IsZero() && (now.Before(e.At) || now.Sub(time.Unix(0, p.GetTime())) < e.Keep):
		return errNotYet
	}

	if err := s.checkSuperseded(ctx, g, e); err != nil {
		return err
	}

	others, err := s.momentSiblings(ctx, p)
	if err != nil {
		return err
	}

	for _, o := range others {
		if err := s.checkExpired(o); err != nil {
			return fmt.Errorf("group %s: %w", o.group, err)
		}
	}

	return s.dropTogether(ctx, append(others, groupPoint{g.Name, p}), e.Name+" (expired)", byExpiry)
}

// findExpiring returns the snapshot that e refers to, and the provider's time, which is zero if the
// provider does not report it. If the snapshot does not exist and never will, findExpiring removes
// e, and returns neither a point nor an error.
func (s *Catalog) findExpiring(ctx context.Context, g *group.Group, e group.Expiry) (p *rpc.PointInfo, now time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	id, committed := g.Path.ID(), g.Path.Ledger().Committed.End
	r, err := s.cluster.Calls.Points(ctx, &rpc.PointsRequest{Group: id.UUID[:], Called: e.Name, Paged: true})
	if err != nil {
		return nil, now, apierr.FromCluster(err)
	}

	i := slices.IndexFunc(r.GetPoints(), func(p *rpc.PointInfo) bool {
		return e.Group == id && p.GetName() == e.Name && ident.Seq(p.GetPoint().GetEnd()) == e.End
	})
	switch {
	case i >= 0:
		return r.GetPoints()[i], providerTime(r), nil
	case e.Group == id && e.End > committed:
		return nil, now, errNotYet
	}

	return nil, now, g.SetLifetime(e.Name, e.End, group.Lifetime{})
}

// providerTime returns the clock of the node that sent r, or the zero time if the node does not
// report it.
func providerTime(r *rpc.PointsReply) time.Time {
	if r.GetNow() == 0 {
		return time.Time{}
	}
	return time.Unix(0, r.GetNow())
}

// checkSuperseded returns an error if e belongs to a schedule, and the provider has no later,
// readable snapshot of that schedule. The record alone does not show that: a revert may have
// discarded a snapshot, or an operator may have deleted it at a node.
func (s *Catalog) checkSuperseded(ctx context.Context, g *group.Group, e group.Expiry) error {
	r := g.Record.Get()
	if _, scheduled := indexOf(r.Schedules, e.Schedule); !scheduled || e.Schedule == "" {
		return nil
	}

	for _, later := range slices.Backward(r.Expiries[slices.Index(r.Expiries, e)+1:]) {
		if later.Schedule != e.Schedule {
			continue
		}
		p, _, err := s.findExpiring(ctx, g, later)
		if err != nil && !errors.Is(err, errNotYet) {
			return err
		}
		if p != nil && !p.GetLost() && !p.GetDamaged() {
			return nil
		}
	}

	return fmt.Errorf("it is the newest usable snapshot of schedule %s", e.Schedule)
}

// checkExpired returns an error unless p has expired in its own group, and that group is still this
// gateway's to change.
func (s *Catalog) checkExpired(p groupPoint) error {
	g, err := s.groups.Find(p.group)
	if err != nil {
		return err
	}
	if at := g.Expires(p.GetName(), ident.Seq(p.GetPoint().GetEnd())); at.IsZero() || s.proc.Clock.Now().Before(at) {
		return errors.New("its part of the snapshot has not expired")
	}
	return g.CheckReplicating()
}
