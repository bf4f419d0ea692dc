package points

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// A retention rule counts the periods that have points, so an idle group would keep a deleted
// volume for ever. The gateway therefore counts the points that contain a deleted volume, for the
// status, and deletes them and the journal of that time when the group has had no new point for the
// rule's longest period. These points also hold the history of the other volumes, so in a group
// that still gets points, only the rule deletes them.

const (
	sweepInterval = time.Minute
	sweepRest     = 200 // a group with many points rests this many times as long as its sweep has taken
)

// sweep describes the latest sweep of a group's points.
type sweep struct {
	at    time.Time // on the configurable clock
	rest  time.Duration
	drops uint64 // Catalog.drops at its start
}

// sweptVolume is the new value of an entry that a sweep counts.
type sweptVolume struct {
	group.RetainedVolume
	inJournal bool // the entry is needed until the volume has left the journal too
}

// sweepDeletedVolumes runs a sweep of the group if one is due.
func (s *Scheduler) sweepDeletedVolumes(ctx context.Context, g *group.Group) {
	key, now := task{group: g.Name, kind: sweeping}, g.Proc.Clock.Now()
	if time.Now().Before(s.failure(key).retry) || g.CheckReplicating() != nil { // after a failover, the points are the other site's
		return
	}

	retained, this := g.Record.Get().Retained, sweep{at: now, drops: s.catalog.drops.Load()}
	s.mu.Lock()
	last := s.sweeps[g.Name]
	s.mu.Unlock()

	changed := slices.ContainsFunc(retained, func(r group.RetainedVolume) bool { return r.Since.IsZero() && isCommitted(g, r) || s.isBack(r) })
	if !changed && this.drops == last.drops && now.Sub(last.at).Abs() < last.rest {
		return
	}

	began := time.Now()
	err := s.sweep(ctx, g, retained)
	if s.record(key, err) && ctx.Err() == nil {
		g.Proc.Log.Info("the recovery points of deleted volumes are kept until they can be listed", "group", g.Name, "err", err)
	}

	if err == nil {
		this.rest = max(sweepInterval, sweepRest*time.Since(began))
		s.mu.Lock()
		s.sweeps[g.Name] = this
		s.mu.Unlock()
	}
}

// isCommitted reports whether the provider has every point that can contain r.
func isCommitted(g *group.Group, r group.RetainedVolume) bool {
	pending := g.Path.Pending()
	oldest := pending.Oldest()
	return oldest.IsZero() || oldest.After(r.Deleted)
}

// isBack reports whether a revert has brought r back. It may have moved to another group since.
func (s *Scheduler) isBack(r group.RetainedVolume) bool {
	return slices.ContainsFunc(s.groups.Volumes(), func(v *intercept.Volume) bool { return v.ID().SameLineage(r.ID) })
}

// sweep deletes the expired points of the volumes in retained, counts the others, and updates the
// group's record.
func (s *Scheduler) sweep(ctx context.Context, g *group.Group, retained []group.RetainedVolume) error {
	lifetime, err := s.catalog.deletedVolumeLifetime(ctx, g.Path.ID())
	if err != nil {
		return err
	}

	counts := map[group.RetainedVolume]*sweptVolume{}
	for _, r := range retained {
		if isCommitted(g, r) || !r.Since.IsZero() || s.isBack(r) {
			counts[r] = &sweptVolume{RetainedVolume: group.RetainedVolume{
				ID:      r.ID,
				Name:    r.Name,
				Size:    r.Size,
				Deleted: r.Deleted,
				Since:   r.Since,
			}}
		}
	}

	for before, more := uint64(0), len(counts) > 0; more; {
		if before, more, err = s.sweepPage(ctx, g, before, lifetime, counts); err != nil {
			return err
		}
	}

	update := func(list []group.RetainedVolume) (out []group.RetainedVolume) {
		for _, r := range list {
			if counted := counts[r]; counted == nil {
				out = append(out, r)
			} else if counted.Points > 0 || counted.inJournal {
				out = append(out, counted.RetainedVolume)
			}
		}
		return out
	}

	if list := g.Record.Get().Retained; slices.Equal(list, update(list)) {
		return nil
	}
	return g.Record.Change(func(f *group.Record) { f.Retained = update(f.Retained) })
}

// sweepPage sweeps one page of the points numbered below before, or of the newest points if that is
// 0. It returns the bound for the next page.
func (s *Scheduler) sweepPage(ctx context.Context, g *group.Group, before uint64, lifetime time.Duration,
	counts map[group.RetainedVolume]*sweptVolume) (next uint64, more bool, err error) {
	s.catalog.expiring.Lock() // no point gets a name between the list and the deletion
	defer s.catalog.expiring.Unlock()

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	id, now := g.Path.ID(), g.Proc.Clock.Now()
	page, err := s.catalog.cluster.Calls.Points(ctx, &rpc.PointsRequest{
		Group:  id.UUID[:],
		Limit:  cluster.PointsMax,
		Before: before,
		Paged:  true,
	})
	if err != nil || len(page.GetPoints()) == 0 {
		return 0, false, err
	}

	there := providerTime(page)
	gone := map[uint64]bool{}
	for _, r := range counts {
		if s.isBack(r.RetainedVolume) {
			r.Points = 0
			continue
		}

		if r.Since.IsZero() {
			r.Since = slices.MaxFunc([]time.Time{now, there}, time.Time.Compare).UTC()
		}
		if lifetime == 0 {
			continue
		}

		if r.Expires.IsZero() { // the first page ends with the group's newest point
			newest := time.Unix(0, page.GetPoints()[len(page.GetPoints())-1].GetTime()).UTC()
			r.Expires = slices.MaxFunc([]time.Time{r.Since, newest}, time.Time.Compare).Add(lifetime)
		}

		// The journal goes first, so that the deletions do not count as a loss of its hours. Until
		// the volume has expired, a node that does not answer only keeps the entry.
		expired := !now.Before(r.Expires) && !there.Before(r.Expires)
		if before == 0 {
			r.inJournal, err = s.catalog.expireInJournal(ctx, id, r.Since, expired)
			if err != nil && expired {
				return 0, false, err
			}
		}

		if !expired {
			continue
		}
		if err := s.catalog.deletePointsOf(ctx, g, r.RetainedVolume, page.GetPoints(), gone); err != nil {
			return 0, false, err
		}
	}

	for _, r := range counts {
		back := s.isBack(r.RetainedVolume)
		for _, p := range page.GetPoints() {
			if back || gone[p.GetNumber()] || !contains(p, r.ID) {
				continue
			}
			if r.Points++; p.GetName() != "" {
				r.Snapshots++
			}
		}
	}

	return page.GetPoints()[0].GetNumber(), page.GetMore(), nil
}

// deletePointsOf deletes those of points that contain r, and are not named, locked or in use. It
// adds their numbers to gone.
func (s *Catalog) deletePointsOf(ctx context.Context, g *group.Group, r group.RetainedVolume, points []*rpc.PointInfo, gone map[uint64]bool) error {
	deleted := 0
	defer func() {
		if deleted > 0 {
			g.Event("info", "snapshot.deleted", fmt.Sprintf("%s of the deleted volume %s expired", english.Plural(deleted, "recovery point", ""), r.Name))
		}
	}()

	for _, p := range points {
		if gone[p.GetNumber()] || p.GetName() != "" || p.GetLockedSeconds() > 0 || !contains(p, r.ID) {
			continue
		}
		switch err := dropPoint(ctx, s.cluster.Calls, p, byRequest, false); {
		case err == nil, errors.Is(err, rpc.ErrUnknown): // the retention rule may have been faster
			gone[p.GetNumber()] = true
			deleted++
		case !errors.Is(err, rpc.ErrInUse):
			return err
		}
	}

	return nil
}

func contains(p *rpc.PointInfo, volume ident.VolumeID) bool {
	return slices.ContainsFunc(p.GetVolumes(), func(v *rpc.VolumeState) bool {
		id, err := rpc.ToUUID(v.GetVolume())
		return err == nil && volume.SameLineage(ident.VolumeID{UUID: id})
	})
}

// deletedVolumeLifetime returns api.Retention.DeletedVolumeLifetime for a group's present rule.
func (s *Catalog) deletedVolumeLifetime(ctx context.Context, id ident.GroupID) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	r, err := rpc.NewPointsClient(s.cluster.Conn).Rule(ctx, &rpc.RuleRequest{Group: id.UUID[:]})
	return describe.Retention(r.GetRule()).DeletedVolumeLifetime(), err
}
