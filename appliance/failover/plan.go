package failover

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// standbySite is a snapshot of the cluster state that a failover depends on.
type standbySite struct {
	node, data string
	now        time.Time
	groups     []*rpc.GroupStatus // only groups that have a point
	emptied    []*rpc.GroupStatus // groups whose newest point has no volume; only a failover to an earlier point can use them
	disks      []api.Disk
	clones     Clones
	all        []*rpc.GroupStatus // also those without a point
	gateways   []string           // those in the site of this node
	again      bool               // the failover is of a machine that is protected at this node's site, and to another point than its last one
}

// readSite reads all groups and all disks. A batch does that a fixed number of times.
func readSite(ctx context.Context, s *daemon.Process, c Cluster, clones Clones) (standbySite, error) {
	return readSiteOf(ctx, s, c, clones, nil)
}

// readSiteOf returns the site with only one group and its disks, or with all if only is nil.
func readSiteOf(ctx context.Context, s *daemon.Process, c Cluster, clones Clones, only []byte) (standbySite, error) {
	site := standbySite{node: s.CertName, data: s.Config.Data, now: s.Clock.Now(), clones: clones}
	if s.Role != api.RoleProvider {
		return site, api.Advise(fmt.Errorf("%w: a failover runs on a provider node, for a gateway that is gone", api.ErrUnsupported),
			"run it on a provider node; while the gateway is running, a migration moves its machines and loses nothing")
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	err := c.Up()
	if err == nil {
		err = awaitLeader(ctx, c, only)
	}
	if err != nil {
		return site, err
	}

	site.disks, err = c.Disks(ctx, only)
	if err != nil {
		return site, err
	}

	st, err := c.Status(ctx, only)
	site.all = st.GetGroups()
	site.gateways = describe.StandbyGateways(st, site.node)

	for _, g := range st.GetGroups() {
		g = describe.AtReadablePoint(g)
		failStalledDisks(site.disks, g)
		if clone, damage := site.storedClone(g); len(g.GetVolumes()) > 0 || clone != nil || damage != nil { // plan reports a damaged record
			site.groups = append(site.groups, g)
		} else if g.GetHeadTime() != 0 {
			site.emptied = append(site.emptied, g)
		}
	}

	return site, err
}

// awaitLeader waits for an election to finish. Without a leader a node answers from its own state,
// which is empty just after its start.
func awaitLeader(ctx context.Context, c Groups, only []byte) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.ElectionGrace)
	defer cancel()
	for {
		if st, err := c.Status(ctx, only); err == nil && st.GetLeader() != "" {
			return nil
		}
		if backoff.Sleep(ctx, daemon.ProgressInterval) != nil {
			return api.Advise(fmt.Errorf("%w: the cluster has no leader, and a failover needs a majority of its nodes", api.ErrUnavailable),
				"%s", api.Step("to see which nodes are missing, and what to do if they are lost", "weir status"))
		}
	}
}

// Failovers implements admin.Failovers.
func (s *Coordinator) Failovers(ctx context.Context) ([]api.Failover, error) {
	site, err := readSite(ctx, s.proc, s.cluster, s.clones)
	if err != nil {
		return nil, err
	}

	out := make([]api.Failover, len(site.groups))
	for i, g := range site.groups {
		p, err := site.plan(g, api.FailoverRequest{})
		if err != nil {
			p.State, p.Disks, p.Lacking, p.Exempt, p.Error = api.FailoverFenced, []api.Disk{}, nil, nil, err.Error()
		} else if site.elsewhere(g) {
			p.State, p.Disks, p.Clone, p.Lacking, p.Exempt = api.FailoverFenced, []api.Disk{}, nil, nil, nil
		} else if p.Clone != nil || len(g.GetLost()) > 0 { // the other groups need no call
			p.LostRanges = s.lostRanges(ctx, site, g, p)
		}

		if live := g.GetMachine().GetLive(); live.GetNode() == site.node { // a plan must not act on the watcher's last look
			if p.Live.Power = ""; site.inUse(live) {
				p.Live.Power = rpc.SightingRunning
			}
		}

		p.Served = s.served.get(g)
		out[i] = p
	}

	slices.SortFunc(out, func(a, b api.Failover) int { return strings.Compare(a.Name+a.ID, b.Name+b.ID) })
	return out, nil
}

var listAdvice = api.Step("to list the groups", "weir failover")

// selectGroups returns the named groups, each once. A name without a slash that is no group's UUID
// selects a gateway's groups, except those that have left it for good: by a cutover, by deletion,
// or by a failover at another node. With serve, it selects only attached volumes, including those
// that another gateway already serves.
func (s standbySite) selectGroups(names []string, serve bool) (out []*rpc.GroupStatus, _ error) {
	for _, name := range names {
		g, err := s.group(name)
		cameFrom := func(g *rpc.GroupStatus) bool { return describe.HomeName(g) == name }
		if i := slices.IndexFunc(s.groups, cameFrom); serve && i >= 0 && errors.Is(err, api.ErrNotFound) {
			g, err = s.groups[i], nil
		}

		if err == nil {
			out = append(out, g)
			continue
		}

		if strings.Contains(name, "/") {
			return nil, err
		}

		before, known := len(out), false
		var damage error
		var cutOver []string
		for _, g := range s.groups {
			if serve && describe.Served(g) && describe.HomeGateway(g) == name {
				out = append(out, g)
				known = true
			}

			if g.GetGatewayName() != name {
				continue
			}

			known = true
			if serve && g.GetMachine().GetKind() != "" {
				continue
			}

			p, err := s.plan(g, api.FailoverRequest{})
			if err != nil { // it is already fenced, and must not hold up the others
				damage = err
				continue
			}

			if p.State == api.FailoverMoved && !p.Retired && !describe.HandedOver(g) {
				cutOver = append(cutOver, api.MoveCommand(p.Name))
			}

			_, here := s.recordedLoss(g)
			if p.State != api.FailoverMoved && !p.Retired && !s.elsewhere(g) && (p.State != api.FailoverFenced || len(p.Disks) > 0 || here) {
				out = append(out, g)
			}
		}

		switch {
		case !known:
			return nil, err
		case len(out) == before && damage != nil:
			return nil, damage
		case len(out) == before && serve && len(cutOver) > 0: // a machine may need their disks
			return nil, api.WithAdvice(fmt.Errorf("%w: the groups of gateway %s were cut over, and are served only if you name them", api.ErrConflict, name),
				api.Step("to serve them", cutOver...))
		case len(out) == before && serve:
			return nil, api.Advise(fmt.Errorf("%w: gateway %s has no attached volumes to serve", api.ErrConflict, name), "%s", listAdvice)
		case len(out) == before:
			return nil, api.Advise(fmt.Errorf("%w: all groups have already left gateway %s", api.ErrConflict, name), "%s", listAdvice)
		}
	}

	slices.SortFunc(out, func(a, b *rpc.GroupStatus) int {
		return cmp.Or(strings.Compare(describe.GroupName(a), describe.GroupName(b)), bytes.Compare(a.GetGroup(), b.GetGroup()))
	})

	return slices.Compact(out), nil
}

// group finds a group by GATEWAY/GROUP, by UUID, or by the name of its machine unless a gateway has
// that name.
func (s standbySite) group(name string) (*rpc.GroupStatus, error) {
	var found []*rpc.GroupStatus
	var ids []string
	for _, g := range s.groups {
		if id := describe.UUID(g.GetGroup()); describe.GroupName(g) == name || id == name {
			found, ids = append(found, g), append(ids, id+" with a point of "+api.TimeText(time.Unix(0, g.GetHeadTime())))
		}
	}

	isGateway := func(g *rpc.GroupStatus) bool { return g.GetGatewayName() == name }
	if g := describe.FindMachine(s.groups, name); g != nil && len(found) == 0 && !slices.ContainsFunc(s.groups, isGateway) {
		return g, nil
	}

	switch len(found) {
	case 0:
		return nil, api.Advise(fmt.Errorf("%w: the cluster has no recovery point of %q", api.ErrNotFound, name), "%s", listAdvice)
	case 1:
		return found[0], nil
	}

	return nil, api.Advise(fmt.Errorf("%w: %d groups are called %s", api.ErrConflict, len(found), name), "give the UUID: %s", strings.Join(ids, ", or "))
}

// withEmptied returns a site in which the named groups are found even if their newest point has no
// volume.
func (s standbySite) withEmptied(names []string) standbySite {
	for _, g := range s.emptied {
		name := describe.GroupName(g)
		machine := g.GetMachine().GetName()
		if slices.Contains(names, describe.UUID(g.GetGroup())) || slices.Contains(names, machine) && describe.FindMachine(s.groups, machine) == nil ||
			slices.Contains(names, name) && !slices.ContainsFunc(s.groups, func(x *rpc.GroupStatus) bool { return describe.GroupName(x) == name }) {
			s.groups = append(slices.Clip(s.groups), g)
		}
	}
	s.emptied = nil
	return s
}

// loss returns what a failover of the group would lose, or has lost. That is not known if another
// node has fenced the group.
func (s standbySite) loss(g *rpc.GroupStatus) api.Loss {
	if s.fenceTerm(g) == 0 {
		return describe.Loss(describe.Group(g, s.now))
	}
	loss, _ := s.recordedLoss(g)
	return loss
}

// givenUp reports whether an operator has removed the group from its gateway. A group that the
// gateway has lost with its data directory is also reported as retired, but still needs its
// failover.
func givenUp(g *rpc.GroupStatus) bool {
	policy := g.GetContact().GetPolicy()
	return policy.GetRetired() && policy.GetStandby() == api.StandbyNone
}

// plan returns the state of a group's failover and the disks that it uses.
func (s standbySite) plan(g *rpc.GroupStatus, in api.FailoverRequest) (api.Failover, error) {
	out, err := s.standbyPlan(g, in)
	if err != nil {
		return out, err
	}
	clone, err := s.storedClone(g)
	if err == nil {
		s.addClone(&out, g, clone)
	}
	return out, err
}

// standbyPlan is like plan, but ignores a clone.
func (s standbySite) standbyPlan(g *rpc.GroupStatus, in api.FailoverRequest) (api.Failover, error) {
	out := api.Failover{
		Name:    describe.GroupName(g),
		ID:      describe.UUID(g.GetGroup()),
		Gateway: g.GetGatewayName(),
		State:   api.FailoverStandby,
		Contact: cmp.Or(g.GetContact().GetState(), string(contact.Unknown)),
		Point:   describe.RPCPoint(g.GetHead()),
		Disks:   []api.Disk{},
		Loss:    s.loss(g),
		Retired: givenUp(g),
	}

	if t := g.GetHeadTime(); t != 0 {
		out.Point.Time = time.Unix(0, t)
		out.Age = max(s.now.Sub(out.Point.Time).Seconds(), 0)
	}

	out.Machine, out.Kind = g.GetMachine().GetName(), g.GetMachine().GetKind()
	if live := g.GetMachine().GetLive(); live != nil {
		out.Live = new(describe.Place(live))
		if describe.Adopted(g) && s.fenceTerm(g) != 0 { // the newer points are those of the machine on these disks
			out.Point = out.Live.Point
		}
	}

	out.Unreadable = describe.Unreadable(g)

	rec, err := s.released(g)
	switch {
	case err != nil:
		return out, err
	case rec.Done:
		out.State = api.FailoverDone
		if !g.GetMachine().GetLive().GetPoint().GetChosen() { // addClone sets a chosen one
			out.Point = startPoint(out.Point, out.Live, s.node)
		}
	case describe.FailedOver(g):
		out.State = api.FailoverFenced
	case describe.HasLeft(g):
		out.State = api.FailoverMoved
	}

	// At the end of a move, two groups have the volume but only one has its disks.
	s.disks = slices.DeleteFunc(slices.Clone(s.disks), func(d api.Disk) bool { return d.GroupID != out.ID })

	for _, v := range g.GetVolumes() {
		if d, ok := s.diskFor(v, in, rec); ok {
			out.Disks = append(out.Disks, d)
		} else {
			out.Lacking = append(out.Lacking, v.GetName())
			if describe.Exempt(g, v) {
				out.Exempt = append(out.Exempt, v.GetName())
			}
		}
	}

	return out, nil
}

// diskFor chooses the disk of a volume, in this order: the requested one, one that was already
// released, one at this node, any other.
func (s standbySite) diskFor(v *rpc.VolumeState, in api.FailoverRequest, rec released) (api.Disk, bool) {
	place := in.Disks[v.GetName()]
	fits := func(d api.Disk) bool {
		return d.VolumeID == describe.UUID(v.GetVolume()) && (place == "" || place == d.Place)
	}

	if i := slices.IndexFunc(rec.Disks, fits); i >= 0 && !s.follows(rec.Disks[i]) {
		return rec.Disks[i], true
	}
	if v.GetPartial() || slices.Contains(in.Without, v.GetName()) || rec.Done && place == "" {
		return api.Disk{}, false
	}

	var found api.Disk
	for _, d := range s.disks {
		if fits(d) && describe.UsableDisk(d.State) && (found.ID == "" || d.Node == s.node && found.Node != s.node) {
			found = d
		}
	}

	return found, found.ID != ""
}

func (s standbySite) follows(d api.Disk) bool {
	return slices.ContainsFunc(s.disks, func(x api.Disk) bool { return x.ID == d.ID })
}

// missingDiskError explains why a volume has no usable disk, and what the operator can do.
func (s standbySite) missingDiskError(g *rpc.GroupStatus, v *rpc.VolumeState) error {
	name := v.GetName()
	if v.GetPartial() {
		return api.Advise(fmt.Errorf("%w: the first sync of volume %s of group %s is not complete, so only its gateway has all of it", api.ErrConflict, name, describe.GroupName(g)),
			"to continue without it, add --without %s", shell.Word(name))
	}

	why := ""
	for _, d := range s.disks {
		if d.VolumeID == describe.UUID(v.GetVolume()) {
			why += fmt.Sprintf("; %s at %s is in state %s: %s", d.Place, d.Node, d.State, d.Error)
		}
	}

	return api.Advise(fmt.Errorf("%w: volume %s of group %s has no usable standby disk%s", api.ErrConflict, name, describe.GroupName(g), strings.TrimSuffix(why, ": ")),
		"to write one on this node, add --disk %s=/path/to/new.img; to continue without it, add --without %[1]s", shell.Word(name))
}
