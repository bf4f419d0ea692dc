package appliance

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// groupID finds a group by name or UUID: the gateway's own, or, on a provider, any.
func (s *System) groupID(ctx context.Context, name string) (ident.GroupID, string, error) {
	if s.gateway != nil {
		id := s.gateway.group.ID()
		if name == groupName || name == id.String() {
			return id, groupName, nil
		}
		return ident.GroupID{}, "", fmt.Errorf("%w: group %q", api.ErrNotFound, name)
	}
	st, err := s.cluster.calls.Status(ctx, &rpc.StatusRequest{})
	if err != nil {
		return ident.GroupID{}, "", clusterError(err)
	}
	var found []*rpc.GroupStatus
	for _, g := range st.GetGroups() {
		if uuidText(g.GetGroup()) == name { // before names, which any gateway chooses
			found = []*rpc.GroupStatus{g}
			break
		}
		if g.GetName() == name {
			found = append(found, g)
		}
	}
	if len(found) == 0 {
		return ident.GroupID{}, "", fmt.Errorf("%w: group %q", api.ErrNotFound, name)
	}
	if len(found) > 1 {
		return ident.GroupID{}, "", api.Advise(fmt.Errorf("%w: %d groups are called %q", api.ErrConflict, len(found), name), "give the group's UUID")
	}
	id, err := rpc.ToUUID(found[0].GetGroup())
	return ident.GroupID{UUID: id}, found[0].GetName(), err
}

// Snapshots implements admin.Snapshots.
func (s *System) Snapshots(ctx context.Context, group string) ([]api.Snapshot, error) {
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
func (s *System) SnapshotsBefore(ctx context.Context, group string, before uint64, limit int) (list []api.Snapshot, more bool, err error) {
	c, err := s.clusterUp()
	if err != nil {
		return nil, false, err
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	id, name, err := s.groupID(ctx, group)
	if err != nil {
		return nil, false, err
	}
	r, err := pointsBefore(ctx, c.calls, id, before, limit, false)
	if s.gateway != nil && errors.Is(err, rpc.ErrUnknown) {
		return []api.Snapshot{}, false, nil // the first session of the group has not begun yet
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
	out := api.Snapshot{Group: group, Name: p.GetName(), Point: describePoint(p.GetPoint()), Number: p.GetNumber(),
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
func (s *System) Snapshot(ctx context.Context, group, point string) (api.Snapshot, error) {
	c, err := s.clusterUp()
	if err != nil {
		return api.Snapshot{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	id, name, err := s.groupID(ctx, group)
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
func (s *System) CreateSnapshot(ctx context.Context, group, name string) (api.Snapshot, error) {
	return s.makePoint(ctx, group, name, func(g *gateway) (ident.Seq, error) { return g.group.Seal(ctx, name) })
}

// makePoint names what seal seals, and returns when it is committed.
func (s *System) makePoint(ctx context.Context, group, name string, seal func(*gateway) (ident.Seq, error)) (api.Snapshot, error) {
	g, err := s.gatewayUp()
	if err != nil {
		return api.Snapshot{}, err
	}
	if err := checkPointName(name); err != nil {
		return api.Snapshot{}, err
	}
	id, _, err := s.groupID(ctx, group)
	if err != nil {
		return api.Snapshot{}, err
	}
	if s.clones.Find(name) != nil {
		return api.Snapshot{}, api.Advise(fmt.Errorf("%w: a clone is called %q", api.ErrConflict, name), "take another name")
	}
	release, err := g.claim(name)
	if err != nil {
		return api.Snapshot{}, err
	}
	defer func() { release() }()
	if err := g.nameFree(ctx, id, name); err != nil {
		return api.Snapshot{}, err
	}
	if err := g.complete(g.group.Volumes()...); err != nil {
		return api.Snapshot{}, err
	}
	end, err := seal(g)
	if errors.Is(err, intercept.ErrBusy) {
		return api.Snapshot{}, errReverting
	}
	if err != nil && end == 0 {
		return api.Snapshot{}, fmt.Errorf("sealing: %w", err)
	}
	var p *rpc.PointInfo
	if err == nil {
		_, err = g.committed(ctx, end, func(api.Progress) {})
	}
	if err == nil {
		p, err = findPoint(ctx, s.cluster.calls, id.UUID[:], name)
	}
	if err != nil { // it is sealed: that nobody waits any more does not end it
		g.late.follow(g, name, end, release)
		release = func() {}
		return api.Snapshot{}, api.Advise(err, "weir events says whether point %s is made all the same", name)
	}
	s.event("info", "snapshot.created", fmt.Sprintf("point %s at %d was made", name, p.GetPoint().GetEnd()))
	return describeSnapshot(groupName, p, false), nil
}

// claim keeps others from making a point of the same name until release is called: the cluster knows a name only when
// its point is committed.
func (g *gateway) claim(name string) (release func(), err error) {
	g.making.Lock()
	defer g.making.Unlock()
	if g.making.names[name] {
		return nil, api.Advise(fmt.Errorf("%w: point %q is being made", api.ErrConflict, name), "take another name, or wait for it")
	}
	if g.making.names == nil {
		g.making.names = make(map[string]bool)
	}
	g.making.names[name] = true
	return func() {
		g.making.Lock()
		defer g.making.Unlock()
		delete(g.making.names, name)
	}, nil
}

func (g *gateway) nameFree(ctx context.Context, id ident.GroupID, name string) error {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	switch _, err := findPoint(ctx, g.system.cluster.calls, id.UUID[:], name); {
	case errors.Is(err, api.ErrNotFound): // or the first session of the group has not begun yet
		return nil
	case err != nil:
		return fmt.Errorf("%w; point %s is not made", err, name)
	}
	return api.Advise(fmt.Errorf("%w: point %q exists", api.ErrConflict, name), "take another name, or delete it first")
}

// DeleteSnapshot implements admin.Snapshots.
func (s *System) DeleteSnapshot(ctx context.Context, group, point string) error {
	c, err := s.clusterUp()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	id, _, err := s.groupID(ctx, group)
	if err != nil {
		return err
	}
	p, err := findPoint(ctx, c.calls, id.UUID[:], point)
	if err != nil {
		return err
	}
	if until := describeSnapshot(group, p, false).LockedUntil; !until.IsZero() {
		return api.Advise(fmt.Errorf("%w: point %s is locked until about %s", api.ErrConflict, point, until.Format("2006-01-02 15:04")), "it can be deleted then")
	}
	s.readings.dropExported()
	if who, err := s.pinsOf(ctx, p); err != nil || who != "" {
		if err != nil {
			return clusterError(err)
		}
		return api.Advise(fmt.Errorf("%w: point %s is kept by %s", api.ErrConflict, point, who), "delete that first")
	}
	if err := dropPoint(ctx, c.calls, p); err != nil {
		return clusterError(err)
	}
	s.event("info", "snapshot.deleted", fmt.Sprintf("point %s at %d was deleted", point, p.GetPoint().GetEnd()))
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
