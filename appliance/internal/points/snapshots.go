package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Catalog lists, creates, names and deletes the points of any group. The cluster holds all of its state.
type Catalog struct {
	proc     *daemon.Process
	cluster  *cluster.Client
	groups   Groups
	pins     Pinner
	readings *readings
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	ByID() map[ident.UUID]*group.Group
	Find(name string) (*group.Group, error)
	ID(ctx context.Context, name string) (ident.GroupID, string, error)
}

// Pinner protects recovery points from retention, and reports who holds a pin.
type Pinner interface {
	Holder(ctx context.Context, p *rpc.PointInfo) (string, error)
	Pin(ctx context.Context, what string, points ...*rpc.Point) (release func(), err error)
}

// NewCatalog returns a Catalog. Before it deletes a point, it has reader release the pins of finished exports.
func NewCatalog(p *daemon.Process, c *cluster.Client, groups Groups, pins Pinner, reader *Reader) *Catalog {
	return &Catalog{proc: p, cluster: c, groups: groups, pins: pins, readings: &reader.readings}
}

// Snapshots implements admin.Snapshots.
func (s *Catalog) Snapshots(ctx context.Context, group string) ([]api.Snapshot, error) {
	all := []api.Snapshot{}
	for before, more := uint64(0), true; more; {
		var page []api.Snapshot
		var err error
		if page, more, err = s.SnapshotsBefore(ctx, group, before, cluster.PointsMax); err != nil {
			return nil, err
		}
		if all = append(all, page...); len(page) > 0 {
			before = page[len(page)-1].Number
		}
	}
	return all, nil
}

// SnapshotsBefore implements admin.Snapshots.
func (s *Catalog) SnapshotsBefore(ctx context.Context, group string, before uint64, limit int) (list []api.Snapshot, more bool, err error) {
	c, err := s.cluster.Up()
	if err != nil {
		return nil, false, err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	id, name, err := s.groups.ID(ctx, group)
	if err != nil {
		return nil, false, err
	}
	r, err := cluster.PointsBefore(ctx, c.Calls, id, before, limit, false)
	if s.proc.HasGateway() && errors.Is(err, rpc.ErrUnknown) {
		return []api.Snapshot{}, false, nil // the first term of the group has not begun yet
	}
	if err != nil {
		return nil, false, apierr.FromCluster(err)
	}
	list = make([]api.Snapshot, 0, len(r.Points))
	for _, p := range r.Points {
		list = append(list, describe.Snapshot(name, p, p.GetNumber() == r.Newest))
	}
	return list, r.More && len(list) > 0, nil
}

// Snapshot implements admin.Snapshots.
func (s *Catalog) Snapshot(ctx context.Context, group, point string) (api.Snapshot, error) {
	c, err := s.cluster.Up()
	if err != nil {
		return api.Snapshot{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	id, name, err := s.groups.ID(ctx, group)
	if err != nil {
		return api.Snapshot{}, err
	}
	p, head, err := cluster.FindPointAndHead(ctx, c.Calls, id.UUID[:], point)
	if err != nil {
		return api.Snapshot{}, err
	}
	out := describe.Snapshot(name, p, head)
	for i, v := range p.GetVolumes() {
		out.Volumes[i].Chunks = describe.Counts(describe.ClassCounts(v))
	}
	return out, nil
}

// CreateSnapshot implements admin.Snapshots.
func (s *Catalog) CreateSnapshot(ctx context.Context, group, name string) (api.Snapshot, error) {
	g, err := s.groups.Find(group)
	if err != nil {
		return api.Snapshot{}, err
	}
	return g.MakePoint(ctx, name, g.Path.Seal)
}

// DeleteSnapshot implements admin.Snapshots.
func (s *Catalog) DeleteSnapshot(ctx context.Context, group, point string) error {
	c, err := s.cluster.Up()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	id, name, err := s.groups.ID(ctx, group)
	if err != nil {
		return err
	}
	p, err := cluster.FindPoint(ctx, c.Calls, id.UUID[:], point)
	if err != nil {
		return err
	}
	if err := cmp.Or(s.checkDeletable(ctx, groupPoint{name, p}, point), s.checkNotInMoment(ctx, name, p)); err != nil {
		return err
	}
	return s.drop(ctx, groupPoint{name, p}, point)
}

// checkDeletable refuses to delete a point that is locked or pinned. point is the name under which the user asked for p.
func (s *Catalog) checkDeletable(ctx context.Context, p groupPoint, point string) error {
	if until := describe.Snapshot(p.group, p.PointInfo, false).LockedUntil; !until.IsZero() {
		return api.Advise(fmt.Errorf("%w: point %s is locked until about %s", api.ErrConflict, point, until.Format("2006-01-02 15:04")), "it can be deleted then")
	}
	s.readings.dropExported()
	if who, err := s.pins.Holder(ctx, p.PointInfo); err != nil || who != "" {
		if err != nil {
			return apierr.FromCluster(err)
		}
		return api.Advise(fmt.Errorf("%w: point %s is kept by %s", api.ErrConflict, point, who), "delete that first")
	}
	return nil
}

func (s *Catalog) drop(ctx context.Context, p groupPoint, point string) error {
	if err := dropPoint(ctx, s.cluster.Calls, p.PointInfo); err != nil {
		return apierr.FromCluster(err)
	}
	s.proc.Publish(api.Event{Level: "info", Kind: "snapshot.deleted", Group: p.group, Text: fmt.Sprintf("point %s at %d was deleted", point, p.GetPoint().GetEnd())})
	return nil
}

// dropPoint removes a point's name and deletes the point. If a named point is still the newest, or a disk is at it, it stays without
// its name until retention deletes it.
func dropPoint(ctx context.Context, calls rpc.ProviderClient, p *rpc.PointInfo) error {
	if p.GetName() != "" {
		if _, err := calls.NamePoint(ctx, &rpc.NamePointRequest{Point: p.GetPoint()}); err != nil {
			return err
		}
	}
	_, err := calls.DeletePoints(ctx, &rpc.DeletePointsRequest{Points: []*rpc.Point{p.GetPoint()}})
	if errors.Is(err, rpc.ErrInUse) && p.GetName() != "" {
		return nil
	}
	return err
}

// ConsistentSnapshot implements admin.Snapshots.
func (s *Catalog) ConsistentSnapshot(ctx context.Context, group, name string) (api.Snapshot, error) {
	g, err := s.groups.Find(group)
	if err == nil {
		err = g.CanFreeze()
	}
	if err != nil {
		return api.Snapshot{}, err
	}
	return g.MakePoint(ctx, name, func(ctx context.Context, name string) (end ident.Seq, err error) {
		err = g.WhileFrozen(ctx, name, func() (err error) {
			end, err = g.Path.Seal(ctx, name)
			return err
		})
		return end, err
	})
}

// PointOutline implements admin.Snapshots.
func (s *Catalog) PointOutline(ctx context.Context, group string) (out api.PointOutline, err error) {
	c, err := s.cluster.Up()
	if err != nil {
		return out, err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	id, name, err := s.groups.ID(ctx, group)
	if err != nil {
		return out, err
	}
	r, err := c.Calls.Points(ctx, &rpc.PointsRequest{Group: id.UUID[:], Outline: true, Brief: true, Paged: true})
	if s.proc.HasGateway() && errors.Is(err, rpc.ErrUnknown) {
		return out, nil // the first term of the group has not begun yet
	}
	if err != nil {
		return out, apierr.FromCluster(err)
	}
	for _, p := range slices.Backward(r.GetPoints()) {
		out.Points = append(out.Points, describe.Snapshot(name, p, len(out.Points) == 0))
		if p.GetName() != "" {
			out.Named++
		}
	}
	// An older node sends all points instead of counting them.
	out.All, out.Named = max(len(out.Points), int(r.GetKept())), max(out.Named, int(r.GetNamed()))
	return out, nil
}

// NameSnapshot implements admin.PointNames.
func (s *Catalog) NameSnapshot(ctx context.Context, groupName, point, name string) (api.Snapshot, error) {
	g, err := s.groups.Find(groupName)
	if err != nil {
		return api.Snapshot{}, err
	}
	id := g.Path.ID()
	if err := group.CheckPointName(name); name != "" && err != nil {
		return api.Snapshot{}, err
	}
	if name != "" && g.Shared.Cloned(g.Path, name) {
		return api.Snapshot{}, api.Advise(fmt.Errorf("%w: a clone is called %q", api.ErrConflict, name), "take another name")
	}
	release, err := g.ReservePointName(name)
	if err != nil {
		return api.Snapshot{}, err
	}
	defer release()
	p, err := cluster.FindPoint(ctx, s.cluster.Calls, id.UUID[:], point)
	if err == nil && name != p.GetName() {
		err = s.checkNotInMoment(ctx, g.Name, p)
	}
	if err != nil {
		return api.Snapshot{}, err
	}
	if name != "" && name != p.GetName() {
		if err := g.CheckPointNameFree(ctx, id, name); err != nil {
			return api.Snapshot{}, err
		}
	}
	if _, err := s.cluster.Calls.NamePoint(ctx, &rpc.NamePointRequest{Point: p.GetPoint(), Name: name}); err != nil {
		return api.Snapshot{}, apierr.FromCluster(err)
	}
	g.Event("info", "snapshot.named", fmt.Sprintf("point at %d is called %q, before %q", p.GetPoint().GetEnd(), name, p.GetName()))
	end, err := cluster.ByEnd(ctx, s.cluster.Calls, p.GetPoint())
	if err != nil {
		return api.Snapshot{}, err
	}
	return s.Snapshot(ctx, groupName, end)
}
