package appliance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// points lists, makes, names and deletes the points of any group. The cluster has all its state.
type points struct {
	proc     *process
	cluster  *cluster
	groups   *groupSet
	pins     *pins
	readings *readings
}

// newPoints returns a Catalog. Before it deletes a point, it has reader release the pins of finished exports.
func newPoints(p *process, c *cluster, groups *groupSet, pins *pins, reader *pointReader) *points {
	return &points{proc: p, cluster: c, groups: groups, pins: pins, readings: &reader.readings}
}

// Snapshots implements admin.Snapshots.
func (s *points) Snapshots(ctx context.Context, group string) ([]api.Snapshot, error) {
	all := []api.Snapshot{}
	for before, more := uint64(0), true; more; {
		var page []api.Snapshot
		var err error
		if page, more, err = s.SnapshotsBefore(ctx, group, before, pointsMax); err != nil {
			return nil, err
		}
		if all = append(all, page...); len(page) > 0 {
			before = page[len(page)-1].Number
		}
	}
	return all, nil
}

// pointsMax is how many points are asked for at a time.
const pointsMax = 1000

// SnapshotsBefore implements admin.Snapshots.
func (s *points) SnapshotsBefore(ctx context.Context, group string, before uint64, limit int) (list []api.Snapshot, more bool, err error) {
	c, err := s.cluster.up()
	if err != nil {
		return nil, false, err
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	id, name, err := s.groups.id(ctx, group)
	if err != nil {
		return nil, false, err
	}
	r, err := pointsBefore(ctx, c.calls, id, before, limit, false)
	if s.proc.hasGateway() && errors.Is(err, rpc.ErrUnknown) {
		return []api.Snapshot{}, false, nil // the first term of the group has not begun yet
	}
	if err != nil {
		return nil, false, clusterError(err)
	}
	list = make([]api.Snapshot, 0, len(r.points))
	for _, p := range r.points {
		list = append(list, describeSnapshot(name, p, p.GetNumber() == r.newest))
	}
	return list, r.more && len(list) > 0, nil
}

func describeSnapshot(group string, p *rpc.PointInfo, head bool) api.Snapshot {
	out := api.Snapshot{Group: group, GroupID: uuidText(p.GetPoint().GetGroup()), Name: p.GetName(), Point: describePoint(p.GetPoint()), Number: p.GetNumber(),
		Verified: p.GetVerified(), PackBytes: p.GetPackBytes(), KeptBy: "rule"}
	if p.GetTime() != 0 {
		out.Time = time.Unix(0, p.GetTime())
	}
	if left := p.GetLockedSeconds(); left > 0 {
		out.LockedUntil = time.Now().Add(time.Duration(left) * time.Second).Truncate(time.Minute)
	}
	switch {
	case out.Name != "":
		out.KeptBy = "name"
	case head:
		out.KeptBy = "head"
	}
	for _, v := range p.GetVolumes() {
		out.Volumes = append(out.Volumes, api.SnapshotVolume{Name: v.GetName(), ID: uuidText(v.GetVolume()), Size: v.GetSize(),
			State: fmt.Sprintf("%x", v.GetStateHash())})
	}
	return out
}

// Snapshot implements admin.Snapshots.
func (s *points) Snapshot(ctx context.Context, group, point string) (api.Snapshot, error) {
	c, err := s.cluster.up()
	if err != nil {
		return api.Snapshot{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	id, name, err := s.groups.id(ctx, group)
	if err != nil {
		return api.Snapshot{}, err
	}
	p, head, err := lookPoint(ctx, c.calls, id.UUID[:], point)
	if err != nil {
		return api.Snapshot{}, err
	}
	out := describeSnapshot(name, p, head)
	for i, v := range p.GetVolumes() {
		out.Volumes[i].Chunks = describeCounts(countsOf(v))
	}
	return out, nil
}

// CreateSnapshot implements admin.Snapshots.
func (s *points) CreateSnapshot(ctx context.Context, group, name string) (api.Snapshot, error) {
	g, err := s.groups.find(group)
	if err != nil {
		return api.Snapshot{}, err
	}
	return g.makePoint(ctx, name, g.path.Seal)
}

// DeleteSnapshot implements admin.Snapshots.
func (s *points) DeleteSnapshot(ctx context.Context, group, point string) error {
	c, err := s.cluster.up()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	id, name, err := s.groups.id(ctx, group)
	if err != nil {
		return err
	}
	p, err := findPoint(ctx, c.calls, id.UUID[:], point)
	if err != nil {
		return err
	}
	if err := cmp.Or(s.droppable(ctx, groupPoint{name, p}, point), s.alone(ctx, name, p)); err != nil {
		return err
	}
	return s.drop(ctx, groupPoint{name, p}, point)
}

// droppable says what keeps p, which the caller knows as point.
func (s *points) droppable(ctx context.Context, p groupPoint, point string) error {
	if until := describeSnapshot(p.group, p.PointInfo, false).LockedUntil; !until.IsZero() {
		return api.Advise(fmt.Errorf("%w: point %s is locked until about %s", api.ErrConflict, point, until.Format("2006-01-02 15:04")), "it can be deleted then")
	}
	s.readings.dropExported()
	if who, err := s.pins.pinsOf(ctx, p.PointInfo); err != nil || who != "" {
		if err != nil {
			return clusterError(err)
		}
		return api.Advise(fmt.Errorf("%w: point %s is kept by %s", api.ErrConflict, point, who), "delete that first")
	}
	return nil
}

func (s *points) drop(ctx context.Context, p groupPoint, point string) error {
	if err := dropPoint(ctx, s.cluster.calls, p.PointInfo); err != nil {
		return clusterError(err)
	}
	s.proc.publish(api.Event{Level: "info", Kind: "snapshot.deleted", Group: p.group, Text: fmt.Sprintf("point %s at %d was deleted", point, p.GetPoint().GetEnd())})
	return nil
}

// dropPoint takes a point's name away and deletes it. A named point that is still the head, or that a disk shows, stays
// without its name until the retention rule drops it.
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
