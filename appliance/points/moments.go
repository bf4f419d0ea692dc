package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/target/stall"
)

// A moment has no record of its own. It consists of points in several groups that have the same
// name and the same seal time, to the nanosecond.

// CreateMoment implements admin.Moments.
func (s *Catalog) CreateMoment(ctx context.Context, in api.MomentCreate) (api.Moment, error) {
	out := api.Moment{Name: in.Name}
	life, err := lifetimeOf(in.ExpireSeconds)
	if err != nil {
		return out, err
	}

	groups, err := s.momentGroups(in)
	if err != nil {
		return out, err
	}

	n := len(groups)
	paths, releases, errs := make([]*intercept.Group, n), make([]func(), n), make([]error, n)
	daemon.InParallel(n, func(i int) {
		paths[i] = groups[i].Path
		releases[i], errs[i] = groups[i].PreparePoint(ctx, in.Name)
	})

	ends, held := make([]ident.Seq, n), time.Duration(0)
	seal := func() (err error) {
		ends, held, err = intercept.SealTogether(paths, in.Name)
		return err
	}

	if in.Consistent {
		for _, g := range slices.Backward(groups) {
			inner := seal
			seal = func() error { return g.WhileFrozen(ctx, in.Name, inner) }
		}
	}

	if err := firstFailure(groups, errs); err != nil {
		for _, release := range releases {
			if release != nil {
				release()
			}
		}
		return out, err
	}

	sealErr := seal()
	out.Held, out.Points = held.Seconds(), make([]api.Snapshot, n)

	daemon.InParallel(n, func(i int) {
		if ends[i] != 0 {
			groups[i].RecordLifetime(in.Name, ends[i], life)
		}
		out.Points[i], errs[i] = groups[i].AwaitPoint(ctx, in.Name, ends[i], sealErr, releases[i])
	})

	if sealErr != nil {
		return out, cmp.Or(errs...)
	}
	return out, firstFailure(groups, errs)
}

func firstFailure(groups []*group.Group, errs []error) error {
	for i, err := range errs {
		if err != nil {
			return fmt.Errorf("group %s: %w", groups[i].Name, err)
		}
	}
	return nil
}

// momentGroups finds the requested groups, and checks that each can commit a point.
func (s *Catalog) momentGroups(in api.MomentCreate) (groups []*group.Group, err error) {
	if len(in.Groups) == 0 {
		return nil, api.At("groups", fmt.Errorf("%w: no group is named", api.ErrInvalid))
	}

	for _, name := range in.Groups {
		g, err := s.groups.Find(name)
		if err != nil {
			return nil, api.At("groups", err)
		}
		if slices.Contains(groups, g) {
			return nil, api.At("groups", fmt.Errorf("%w: group %s is named twice", api.ErrInvalid, g.Name))
		}
		if err := g.CheckOrdinary("share a moment with other groups; create a snapshot of it separately"); err != nil {
			return nil, api.At("groups", err)
		}
		if err = g.CheckReplicating(); err == nil && in.Consistent {
			err = g.CanFreeze()
		}
		if err != nil {
			return nil, fmt.Errorf("group %s: %w", g.Name, err)
		}

		groups = append(groups, g)
	}

	return groups, api.At("name", group.CheckPointName(in.Name))
}

// groupPoint is a point and the name of its group.
type groupPoint struct {
	group string
	*rpc.PointInfo
}

// momentSiblings returns the other points of p's moment. A gateway returns only those of its own
// groups.
func (s *Catalog) momentSiblings(ctx context.Context, p *rpc.PointInfo) (others []groupPoint, err error) {
	if p.GetName() == "" {
		return nil, nil
	}

	r, err := rpc.NewPointsClient(s.cluster.Conn).Together(ctx, &rpc.TogetherRequest{Point: p.GetPoint()})
	if err != nil {
		return nil, apierr.FromCluster(err)
	}

	ids := r.GetGroups()
	others = make([]groupPoint, len(ids))
	errs := make([]error, len(ids))
	daemon.InParallel(len(ids), func(i int) {
		others[i], errs[i] = s.siblingIn(ctx, ids[i], p.GetName())
	})

	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(others, func(o groupPoint) bool { return o.PointInfo == nil }), nil
}

// siblingIn returns the named point of a group, or the zero value if this process does not know the
// group.
func (s *Catalog) siblingIn(ctx context.Context, group []byte, point string) (groupPoint, error) {
	_, name, err := s.groups.ID(ctx, describe.UUID(group))
	if errors.Is(err, api.ErrNotFound) {
		return groupPoint{}, nil
	}
	if err != nil {
		return groupPoint{}, err
	}

	p, err := cluster.FindPoint(ctx, s.cluster.Calls, group, point)
	return groupPoint{name, p}, err
}

// checkNotInMoment refuses to delete or rename a single point of a moment.
func (s *Catalog) checkNotInMoment(ctx context.Context, group string, p *rpc.PointInfo) error {
	others, err := s.momentSiblings(ctx, p)
	if len(others) == 0 {
		return err
	}
	for _, o := range others {
		group += "," + o.group
	}
	return api.WithAdvice(fmt.Errorf("%w: point %s is part of a snapshot of the groups %s, whose points are kept together", api.ErrConflict, p.GetName(), group),
		api.Step("to delete them all", "weir snapshot delete --group "+shell.Word(group)+" "+shell.Word(p.GetName())))
}

// momentOf returns all points of a moment, with the requested point last.
func (s *Catalog) momentOf(ctx context.Context, group, point string) ([]groupPoint, error) {
	c, err := s.cluster.Up()
	if err != nil {
		return nil, err
	}

	id, name, err := s.groups.ID(ctx, group)
	if err != nil {
		return nil, err
	}

	p, err := cluster.FindPoint(ctx, c.Calls, id.UUID[:], point)
	if err != nil {
		return nil, err
	}

	others, err := s.momentSiblings(ctx, p)
	return append(others, groupPoint{name, p}), err
}

// momentTimeout bounds the search for a moment's points, and then the calls for each of them.
const momentTimeout = 2 * time.Minute

// Moment implements admin.Moments.
func (s *Catalog) Moment(ctx context.Context, group, point string) (out api.Moment, err error) {
	ctx, timer := stall.WithLimit(ctx, momentTimeout)
	defer timer.Stop()

	all, err := s.momentOf(ctx, group, point)
	if err != nil {
		return out, timer.Explain(err)
	}

	out.Name = all[0].GetName()
	out.Points = make([]api.Snapshot, len(all))
	daemon.InParallel(len(all), func(i int) {
		stall.Progress(ctx)
		p := all[i]
		out.Points[i] = s.describe(p.group, p.PointInfo, false, s.suspectPoints(ctx, p.GetPoint().GetGroup()))
	})

	slices.SortFunc(out.Points, func(a, b api.Snapshot) int { return strings.Compare(a.Group, b.Group) })
	return out, nil
}

// DeleteMoment implements admin.Moments. It deletes the requested point last, so that an
// interrupted call can be repeated.
func (s *Catalog) DeleteMoment(ctx context.Context, group, point string) error {
	ctx, timer := stall.WithLimit(ctx, momentTimeout)
	defer timer.Stop()
	all, err := s.momentOf(ctx, group, point)
	if err == nil {
		err = s.dropTogether(ctx, all, point, byRequest)
	}
	return timer.Explain(err)
}

// dropTogether deletes the points, unless one of them is locked or pinned. It deletes the last one
// after all others. label names them in messages.
func (s *Catalog) dropTogether(ctx context.Context, all []groupPoint, label string, cause deletionCause) error {
	if err := eachPoint(ctx, all, func(p groupPoint) error { return s.checkDeletable(ctx, p, label) }); err != nil {
		return err
	}

	drop := func(p groupPoint) error { return s.drop(ctx, p, cause) }
	last := len(all) - 1
	if err := eachPoint(ctx, all[:last], drop); err != nil {
		return err
	}
	return eachPoint(ctx, all[last:], drop)
}

// eachPoint calls do concurrently, so that the points share their round trips. It returns the error of
// the first point that has one.
func eachPoint(ctx context.Context, points []groupPoint, do func(groupPoint) error) error {
	errs := make([]error, len(points))
	daemon.InParallel(len(points), func(i int) {
		stall.Progress(ctx)
		if err := do(points[i]); err != nil {
			errs[i] = fmt.Errorf("group %s: %w", points[i].group, err)
		}
	})
	return cmp.Or(errs...)
}
