package points

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/rpc"
)

// Catalog lists, creates, names and deletes the points of any group. The cluster holds the points,
// and a group's record at its gateway holds their expiry times.
type Catalog struct {
	proc     *daemon.Process
	cluster  *cluster.Client
	groups   Groups
	pins     Pinner
	readings *readings
	expiring sync.Mutex    // keeps a snapshot from expiring while its name or lifetime changes
	drops    atomic.Uint64 // counts the points that were deleted by name or end
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	ByID() map[ident.UUID]*group.Group
	Find(name string) (*group.Group, error)
	ID(ctx context.Context, name string) (ident.GroupID, string, error)
	RestorableID(ctx context.Context, name string) (ident.GroupID, string, error)
}

// Pinner protects recovery points from retention, and reports who holds a pin.
type Pinner interface {
	CheckUnpinned(ctx context.Context, p *rpc.PointInfo, name string) error
	Pin(ctx context.Context, what string, points ...*rpc.Point) (release func(), err error)
}

// NewCatalog returns a Catalog. Before it deletes a point, it has reader release the pins of
// finished exports.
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

	id, name, err := s.groups.RestorableID(ctx, group)
	if err != nil {
		return nil, false, err
	}

	suspect := s.requestSuspectPoints(ctx, id.UUID[:])
	defer suspect()

	r, err := cluster.RecoveryPointsBefore(ctx, c.Calls, id, before, limit)
	if s.proc.HasGateway() && errors.Is(err, rpc.ErrUnknown) {
		return []api.Snapshot{}, false, nil // the first term of the group has not begun yet
	}
	if err != nil {
		return nil, false, apierr.FromCluster(err)
	}

	list = make([]api.Snapshot, 0, len(r.Points))
	for _, p := range r.Points {
		list = append(list, s.describe(name, p, p.GetNumber() == r.Newest, suspect()))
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

	id, name, err := s.groups.RestorableID(ctx, group)
	if err != nil {
		return api.Snapshot{}, err
	}

	suspect := s.requestSuspectPoints(ctx, id.UUID[:])
	defer suspect()

	p, head, err := cluster.FindPointAndHead(ctx, c.Calls, id.UUID[:], point)
	if err != nil {
		return api.Snapshot{}, err
	}

	out := s.describe(name, p, head, suspect())
	for i, v := range p.GetVolumes() {
		out.Volumes[i].Chunks = describe.Counts(describe.ClassCounts(v))
	}

	return out, nil
}

// describe converts a point of the named group, and adds its expiry if this is the group's gateway.
func (s *Catalog) describe(group string, p *rpc.PointInfo, head bool, suspect []api.SuspectPoints) api.Snapshot {
	out := describe.Snapshot(group, p, head)
	out.Suspect = api.IsSuspect(suspect, out.Time)
	if !s.proc.HasGateway() {
		return out
	}

	g, err := s.groups.Find(group)
	if err != nil {
		return out
	}
	if out.Name != "" {
		out.Expires = g.Expires(out.Name, ident.Seq(out.Point.End))
	}
	return out
}

// suspectPoints prefers the gateway's own list, which the cluster receives only with the next
// point.
func (s *Catalog) suspectPoints(ctx context.Context, group []byte) []api.SuspectPoints {
	if id, err := rpc.ToUUID(group); err == nil && s.proc.HasGateway() {
		if g := s.groups.ByID()[id]; g != nil && g.Protector() != nil {
			return g.Protector().Suspect()
		}
	}
	return s.cluster.SuspectPoints(ctx, group)
}

// requestSuspectPoints starts suspectPoints, so that it shares its round trip with the request for the
// points. The caller must call the result, which waits for the answer.
func (s *Catalog) requestSuspectPoints(ctx context.Context, group []byte) func() []api.SuspectPoints {
	answer := sync.OnceValue(func() []api.SuspectPoints { return s.suspectPoints(ctx, group) })
	go answer()
	return answer
}

// TakeSnapshot implements admin.Snapshots.
func (s *Catalog) TakeSnapshot(ctx context.Context, groupName string, in api.SnapshotCreate) (api.Snapshot, error) {
	life, err := lifetimeOf(in.ExpireSeconds)
	if err != nil {
		return api.Snapshot{}, err
	}

	g, err := s.groups.Find(groupName)
	if err == nil && in.Consistent {
		err = g.CanFreeze()
	}
	if err != nil {
		return api.Snapshot{}, err
	}

	return g.MakePoint(ctx, in.Name, func(ctx context.Context, name string) (ident.Seq, error) {
		return g.Seal(ctx, name, in.Consistent, life)
	})
}

// CreateSnapshot takes a crash-consistent snapshot that does not expire.
func (s *Catalog) CreateSnapshot(ctx context.Context, group, name string) (api.Snapshot, error) {
	return s.TakeSnapshot(ctx, group, api.SnapshotCreate{Name: name})
}

// ConsistentSnapshot is CreateSnapshot between the freeze and thaw hooks.
func (s *Catalog) ConsistentSnapshot(ctx context.Context, group, name string) (api.Snapshot, error) {
	return s.TakeSnapshot(ctx, group, api.SnapshotCreate{Name: name, Consistent: true})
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

	err = daemon.Together(
		func() error { return s.checkDeletable(ctx, groupPoint{name, p}, point) },
		func() error { return s.checkNotInMoment(ctx, name, p) })
	if err != nil {
		return err
	}
	return s.drop(ctx, groupPoint{name, p}, byRequest)
}

// checkDeletable refuses to delete a point that is locked or pinned. point is the name under which
// the user asked for p. The minimum retention is left to the cluster, which reports the attempt.
func (s *Catalog) checkDeletable(ctx context.Context, p groupPoint, point string) error {
	if until := describe.Snapshot(p.group, p.PointInfo, false).LockedUntil; !until.IsZero() && !p.GetMinimumOnly() {
		return api.Advise(fmt.Errorf("%w: point %s is locked until about %s", api.ErrConflict, point, api.TimeText(until)), "it can be deleted then")
	}
	s.readings.dropExported()
	return s.pins.CheckUnpinned(ctx, p.PointInfo, point)
}

// deletionCause says why a point is deleted.
type deletionCause int

const (
	byRequest deletionCause = iota // the point is also removed from the journal, together with an hour of the journal that starts at it
	byExpiry                       // the journal stays complete
)

// mayOverride reports whether the caller is root on a provider node.
func (s *Catalog) mayOverride(ctx context.Context) bool {
	return s.cluster.LocalNode != nil && auth.From(ctx).Via == auth.ViaLocal
}

// deletesAsNode reports whether a deletion needs the node's certificate, to override the minimum
// retention.
func (s *Catalog) deletesAsNode(ctx context.Context) bool {
	st, _, _ := s.cluster.Latest()
	return s.mayOverride(ctx) && st.GetMinimumDays() > 0
}

func (s *Catalog) drop(ctx context.Context, p groupPoint, cause deletionCause) error {
	calls := s.cluster.Calls
	if s.deletesAsNode(ctx) {
		node, err := raftstore.DialAs(s.cluster.LocalNode)
		if err != nil {
			return err
		}
		defer node.Close()
		calls = rpc.NewProviderClient(node)
	}

	if err := dropPoint(ctx, calls, p.PointInfo, cause, s.mayOverride(ctx)); err != nil {
		return apierr.FromCluster(err)
	}

	s.drops.Add(1)
	if g, err := s.groups.Find(p.group); err == nil {
		_ = g.SetLifetime(p.GetName(), 0, group.Lifetime{}) // an expiry without a snapshot has no effect, and is removed when it is due
	}

	s.proc.Publish(api.Event{
		Level: "info",
		Kind:  "snapshot.deleted",
		Group: p.group,
		Text:  cluster.PointLabel(p.PointInfo) + " was deleted",
	})

	return nil
}

// dropPoint removes a point's name and deletes the point. If a named point is the newest, is shown
// by a disk or lies within the minimum retention, it stays without its name until retention deletes
// it. Retention may also delete it between the two calls. override lets a node delete an unnamed
// point that the minimum retention has locked.
func dropPoint(ctx context.Context, calls rpc.ProviderClient, p *rpc.PointInfo, cause deletionCause, override bool) error {
	if p.GetName() != "" {
		if _, err := calls.NamePoint(ctx, &rpc.NamePointRequest{Point: p.GetPoint()}); err != nil || p.GetMinimumOnly() {
			return err
		}
	}

	_, err := calls.DeletePoints(ctx, &rpc.DeletePointsRequest{
		Points:   []*rpc.Point{p.GetPoint()},
		Override: override,
		Expired:  cause == byExpiry,
	})
	if (errors.Is(err, rpc.ErrInUse) || errors.Is(err, rpc.ErrUnknown)) && p.GetName() != "" {
		return nil
	}
	return err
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

	suspect := s.suspectPoints(ctx, id.UUID[:])
	for _, p := range slices.Backward(r.GetPoints()) {
		out.Points = append(out.Points, s.describe(name, p, len(out.Points) == 0, suspect))
	}

	out.All, out.Named = int(r.GetKept()), int(r.GetNamed())
	return out, nil
}

// NameSnapshot implements admin.PointNames.
func (s *Catalog) NameSnapshot(ctx context.Context, groupName, point string, in api.SnapshotName) (api.Snapshot, error) {
	if !s.proc.HasGateway() {
		return s.nameAtNode(ctx, groupName, point, in)
	}

	g, err := s.groups.Find(groupName)
	if err != nil {
		return api.Snapshot{}, err
	}

	life, err := lifetimeOf(in.ExpireSeconds)
	if err == nil && (in.Name != "" || life.Keep > 0) {
		err = group.CheckPointName(in.Name)
	}
	if err != nil {
		return api.Snapshot{}, err
	}

	s.expiring.Lock()
	defer s.expiring.Unlock()

	id := g.Path.ID()
	lookupCtx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	p, err := cluster.FindPoint(lookupCtx, s.cluster.Calls, id.UUID[:], point)
	if err != nil {
		return api.Snapshot{}, err
	}

	switch {
	case in.Name != p.GetName():
		err = s.rename(lookupCtx, g, p, in, life)
	case !in.KeepExpiry:
		err = s.setMomentLifetime(lookupCtx, groupPoint{g.Name, p}, life)
	}
	if err != nil {
		return api.Snapshot{}, err
	}
	return s.Snapshot(ctx, groupName, cluster.ExactLabel(p.GetPoint()))
}

// rename gives a point another name, or none.
func (s *Catalog) rename(ctx context.Context, g *group.Group, p *rpc.PointInfo, in api.SnapshotName, life group.Lifetime) error {
	name := in.Name
	if name != "" && g.Shared.Cloned(g.Path, name) {
		return api.Advise(fmt.Errorf("%w: a clone is called %q", api.ErrConflict, name), "choose another name")
	}

	release, err := g.ReservePointName(name)
	if err != nil {
		return err
	}
	defer release()

	checks := []func() error{func() error { return s.checkNotInMoment(ctx, g.Name, p) }}
	if name != "" {
		checks = append(checks, func() error { return g.CheckPointNameFree(ctx, g.Path.ID(), name) })
	}
	if err := daemon.Together(checks...); err != nil {
		return err
	}

	if _, err := s.cluster.Calls.NamePoint(ctx, &rpc.NamePointRequest{Point: p.GetPoint(), Name: name}); err != nil {
		return apierr.FromCluster(err)
	}

	end := ident.Seq(p.GetPoint().GetEnd())
	taken := api.TimeText(describe.Snapshot(g.Name, p, false).Time)
	g.Event("info", "snapshot.named",
		fmt.Sprintf("the point of %s is now called %q; its name was %q", taken, name, p.GetName()))

	if in.KeepExpiry && name != "" {
		return g.RenameExpiry(p.GetName(), name, end)
	}
	if err := g.SetLifetime(name, end, life); err != nil {
		return err
	}
	return g.SetLifetime(p.GetName(), end, group.Lifetime{})
}
