package points

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// ThinPoints implements admin.Locks.
func (s *Policies) ThinPoints(ctx context.Context, group string, in api.ThinRequest) (api.Thinned, error) {
	if _, err := s.cluster.Up(); err != nil {
		return api.Thinned{}, err
	}

	if s.cluster.LocalNode == nil {
		return api.Thinned{}, api.Advise(fmt.Errorf("%w: a gateway cannot delete locked recovery points", api.ErrForbidden),
			"run the command as root on a provider node")
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	node, err := s.cluster.LocalNode.Dial()
	if err != nil {
		return api.Thinned{}, err
	}
	defer node.Close()

	calls := rpc.NewProviderClient(node)
	id, err := s.findAtNode(ctx, calls, group)
	if err != nil {
		return api.Thinned{}, err
	}

	points, err := allPoints(ctx, calls, id)
	if err != nil {
		return api.Thinned{}, apierr.FromCluster(err)
	}

	// The preview covers both the deletions and the trim, which each remove parts of the journal.
	surplus, ownLock := surplusPoints(points, in.Days)
	preview := &rpc.TrimJournalRequest{Group: id.UUID[:], Unretained: true, DryRun: true}
	for _, p := range surplus {
		preview.Deleted = append(preview.Deleted, p.GetNumber())
	}

	journal, err := rpc.NewJournalClient(node).TrimJournal(ctx, preview)
	if err != nil {
		return api.Thinned{}, apierr.FromCluster(err)
	}

	done := thinning{deleted: surplus}
	if !in.DryRun {
		done = thinning{}
		err = done.deleteUnused(ctx, calls, surplus)
	}

	out := describeThinning(group, points, done.deleted)
	out.InUse = done.inUse
	out.OwnLock = ownLock
	out.JournalRemoved = journalPart(journal)
	if !in.DryRun && out.Deleted > 0 {
		s.proc.Event("warning", "lock.shortened", fmt.Sprintf("the recovery points of %s were thinned: %d were deleted, of which %d were locked",
			group, out.Deleted, out.Unlocked))
	}

	if err != nil || in.DryRun || out.JournalRemoved.IsZero() {
		return out, apierr.FromCluster(err)
	}

	_, err = rpc.NewJournalClient(node).TrimJournal(ctx, &rpc.TrimJournalRequest{Group: id.UUID[:], Unretained: true})
	return out, apierr.FromCluster(err)
}

// findAtNode also accepts GATEWAY/GROUP in a process that is both a node and a gateway.
func (s *Policies) findAtNode(ctx context.Context, calls rpc.ProviderClient, name string) (ident.GroupID, error) {
	id, _, unknown := s.groups.ID(ctx, name)
	if !errors.Is(unknown, api.ErrNotFound) {
		return id, unknown
	}

	st, err := calls.Status(ctx, &rpc.StatusRequest{})
	if err != nil {
		return id, apierr.FromCluster(err)
	}
	found := slices.DeleteFunc(st.GetGroups(), func(g *rpc.GroupStatus) bool { return describe.GroupName(g) != name })
	if len(found) == 1 {
		id, unknown = rpc.ToGroup(found[0].GetGroup())
	}
	return id, unknown
}

// allPoints returns the recovery points of a group, newest first.
func allPoints(ctx context.Context, calls rpc.ProviderClient, id ident.GroupID) (all []*rpc.PointInfo, _ error) {
	for before := uint64(0); ; before = all[len(all)-1].GetNumber() {
		page, err := cluster.RecoveryPointsBefore(ctx, calls, id, before, cluster.PointsMax)
		all = append(all, page.Points...)
		if err != nil || !page.More || len(page.Points) == 0 {
			return all, err
		}
	}
}

// surplusPoints returns the points to delete so that one remains for each of the newest days, or
// for every day if days is 0. points is ordered newest first. Snapshots stay, and so do the newest
// stored point and those after it. ownLock counts the points that stay only because of the group's
// own lock.
func surplusPoints(points []*rpc.PointInfo, days uint32) (surplus []*rpc.PointInfo, ownLock int) {
	points = slices.DeleteFunc(slices.Clone(points), func(p *rpc.PointInfo) bool { return !cluster.IsReadable(p) })
	newestStored := max(slices.IndexFunc(points, (*rpc.PointInfo).GetVerified), 0)
	dayOf := func(p *rpc.PointInfo) int64 { return p.GetTime() / int64(24*time.Hour) }
	daily := map[int64]*rpc.PointInfo{}
	for _, p := range points[newestStored:] {
		switch best := daily[dayOf(p)]; {
		case best == nil && days > 0 && len(daily) == int(days):
		case best == nil, isBetterToKeep(p, best):
			daily[dayOf(p)] = p
		}
	}

	for i, p := range points {
		switch {
		case i <= newestStored, p.GetName() != "", daily[dayOf(p)] == p:
		case p.GetLockedSeconds() > 0 && !p.GetMinimumOnly():
			ownLock++
		default:
			surplus = append(surplus, p)
		}
	}

	return surplus, ownLock
}

// isBetterToKeep prefers an undamaged point, and then the longer lock, so that no gateway can
// delete the last point of a day.
func isBetterToKeep(p, other *rpc.PointInfo) bool {
	if p.GetDamaged() != other.GetDamaged() {
		return other.GetDamaged()
	}
	return p.GetLockedSeconds() > other.GetLockedSeconds()
}

// thinning is the result of deleting the surplus points.
type thinning struct {
	deleted []*rpc.PointInfo
	inUse   int
}

// deleteUnused deletes those of the points that no pin or standby disk keeps. The cluster deletes
// all points of a call or none, so a refused list is halved.
func (t *thinning) deleteUnused(ctx context.Context, calls rpc.ProviderClient, points []*rpc.PointInfo) error {
	if len(points) == 0 {
		return nil
	}

	if len(points) <= cluster.PointsMax {
		request := &rpc.DeletePointsRequest{Override: true}
		for _, p := range points {
			request.Points = append(request.Points, p.GetPoint())
		}

		switch _, err := calls.DeletePoints(ctx, request); {
		case err == nil:
			t.deleted = append(t.deleted, points...)
			return nil
		case !errors.Is(err, rpc.ErrInUse) && !errors.Is(err, rpc.ErrUnknown):
			return err
		case len(points) == 1 && errors.Is(err, rpc.ErrInUse):
			t.inUse++
			return nil
		case len(points) == 1:
			return nil
		}
	}

	if err := t.deleteUnused(ctx, calls, points[:len(points)/2]); err != nil {
		return err
	}
	return t.deleteUnused(ctx, calls, points[len(points)/2:])
}

// describeThinning needs both lists in the same order, newest first.
func describeThinning(name string, points, deleted []*rpc.PointInfo) api.Thinned {
	out := api.Thinned{Group: name, Deleted: len(deleted), Kept: []api.Snapshot{}}
	for i, p := range points {
		switch {
		case len(deleted) > 0 && deleted[0] == p:
			deleted = deleted[1:]
			if p.GetLockedSeconds() > 0 {
				out.Unlocked++
			}
		case cluster.IsReadable(p) && len(out.Kept) < dropsMax:
			out.Kept = append(out.Kept, describe.Snapshot(name, p, i == 0))
		}
	}

	slices.Reverse(out.Kept)
	return out
}
