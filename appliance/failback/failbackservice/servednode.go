package failbackservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/migration"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
)

// homeOf returns the gateway to which a group of attached volumes returns. If the record has never
// seen the group leave, because it was handed over or moved by an earlier release, that is the
// gateway that created it.
func (c Components) homeOf(g *rpc.GroupStatus) string {
	m := g.GetMachine()
	if m.GetKind() != "" || m.GetLive() != nil || len(m.GetFormer()) > 0 || m.GetHome().GetGroup() != "" {
		return m.GetHome().GetGateway()
	}
	id, _ := rpc.ToGroup(g.GetGroup()) // an invalid ID has no founder
	return c.Cluster.LocalNode.Founder(id)
}

// servedFacts describes a group of attached volumes. away is false if it is at home.
func (c Components) servedFacts(g *rpc.GroupStatus) (f failback.Facts, away bool) {
	m := g.GetMachine()
	f = failback.Facts{Served: true, Group: describe.UUID(g.GetGroup()), Home: c.homeOf(g), Place: placeOf(m.GetLive())}
	if m.GetLive().GetGateway() == "" { // a machine may have written to disks that the gateway did not adopt
		f.Place.Disks = nil
	}

	f.GroupName = cmp.Or(m.GetHome().GetGroup(), g.GetName())
	f.Name = cmp.Or(m.GetName(), f.Home+"/"+f.GroupName)
	f.Aliases = []string{f.Group, f.GroupName, f.Home + "/" + f.GroupName, describe.GroupName(g)}

	for _, v := range g.GetVolumes() {
		f.Aliases = append(f.Aliases, v.GetName())
	}

	return f, m.GetLive() != nil || (f.Home != "" && f.Home != g.GetGatewayName())
}

// serverOf returns the gateway that serves a group away from its home, or has handed it over there.
// Otherwise it returns "".
func serverOf(g *rpc.GroupStatus, home string) string {
	if g.GetGatewayName() == home || describe.FailedOver(g) {
		return ""
	}
	return g.GetGatewayName()
}

func errNotServed(g *rpc.GroupStatus) error {
	name := describe.GroupName(g)
	return api.Advise(fmt.Errorf("%w: no gateway at the standby site serves group %s, so its changes cannot be copied", api.ErrConflict, name),
		"%s", describe.Relocation(g).Action())
}

// findGroup returns the group of a machine, or else the only one that has the name or such a
// volume. It prefers groups that are away.
func (c Components) findGroup(st *rpc.StatusReply, name string) (*rpc.GroupStatus, error) {
	if g := describe.FindMachine(st.GetGroups(), name); g != nil {
		return g, nil
	}

	var found *rpc.GroupStatus
	var commands []string
	for _, g := range st.GetGroups() {
		switch f, away := c.servedFacts(g); {
		case !slices.Contains(f.Aliases, name):
		case away:
			found = g
			commands = append(commands, api.FailbackScope{Machine: f.Home + "/" + f.GroupName}.Command())
		case found == nil:
			found = g
		}
	}

	if len(commands) > 1 {
		return nil, api.Advise(fmt.Errorf("%w: %q is ambiguous", api.ErrConflict, name), "%s", api.Step("run one of these commands", commands...))
	}

	if found == nil {
		return nil, api.Advise(fmt.Errorf("%w: machine %q; no plan, group, volume or home gateway has that name either", api.ErrNotFound, name),
			"%s", api.Step("to list the machines", "weir machine list"))
	}

	return found, nil
}

// resolve turns any name of a machine, a group, a volume, a plan or a home gateway into the scope
// under which its failback is recorded. A gateway counts only if its name selects nothing else that
// could return.
func (s *Manager) resolve(ctx context.Context, scope api.FailbackScope) (_ api.FailbackScope, ofGateway bool, _ error) {
	if scope.Plan != "" {
		return scope, false, nil
	}

	st, err := s.c.Cluster.Refresh(ctx)
	if err != nil {
		return scope, false, err
	}

	for _, r := range s.coordinator.Runs() {
		if r.FailbackScope == scope && unfinished(r) {
			return scope, r.OfGateway(), nil
		}
	}
	if describe.FindMachine(st.GetGroups(), scope.Machine).GetMachine().GetKind() != "" {
		return scope, false, nil
	}

	plan := api.FailbackScope{Plan: scope.Machine}
	_, err = s.c.Plans.StartOrder(ctx, plan.Plan, api.Selection{})
	isPlan := !errors.Is(err, api.ErrNotFound) && !errors.Is(err, api.ErrInvalid)
	isGateway := len(s.c.groupsOfHome(st, scope.Machine)) > 0

	var f failback.Facts
	var away bool
	g, err := s.c.findGroup(st, scope.Machine)
	if err == nil {
		f, away = s.c.servedFacts(g)
	} else if !errors.Is(err, api.ErrNotFound) {
		return scope, false, err
	}

	switch {
	case isPlan && away:
		alone := api.FailbackScope{Machine: f.Home + "/" + f.GroupName}
		return scope, false, api.Advise(fmt.Errorf("%w: %q is ambiguous", api.ErrConflict, scope.Machine),
			"%s", api.Step("run one of these commands", plan.Command(), alone.Command()))
	case isPlan:
		return plan, false, nil
	case isGateway && !away:
		return scope, true, nil
	}

	return api.FailbackScope{Machine: f.Name}, false, err
}

// groupsOfHome returns the groups whose home is a gateway, wherever they are.
func (c Components) groupsOfHome(st *rpc.StatusReply, gateway string) (groups []*rpc.GroupStatus) {
	for _, g := range st.GetGroups() {
		if c.homeOf(g) == gateway {
			groups = append(groups, g)
		}
	}
	return groups
}

// selectOfGateway returns the groups of attached volumes that return with their home gateway, which
// are those that were failed over or cut over. The notes name all else of that gateway that is away.
func (s *Manager) selectOfGateway(st *rpc.StatusReply, scope api.FailbackScope) (order []api.RunMachine, notes []string) {
	runs := s.coordinator.Runs()
	for _, g := range s.c.groupsOfHome(st, scope.Machine) {
		f, away := s.c.servedFacts(g)
		other := slices.IndexFunc(runs, func(r api.FailbackRun) bool {
			has := slices.ContainsFunc(r.Machines, func(m api.FailbackMachine) bool { return m.GroupID == f.Group })
			return has && unfinished(r) && r.FailbackScope != scope
		})

		switch m := g.GetMachine(); {
		case other >= 0:
			notes = append(notes, api.Step("the failback of "+runs[other].Title()+" is separate; to see its progress",
				runs[other].Command()+" --status"))
		case m.GetKind() == api.SourceVM && m.GetLive() != nil:
			notes = append(notes, api.Step("VM "+m.GetName()+" is left out; to bring it home, name its plan, or run",
				api.FailbackScope{Machine: m.GetName()}.Command()))
		case m.GetLive() != nil:
			order = append(order, api.RunMachine{GroupID: f.Group})
		case away && m.GetKind() == "":
			notes = append(notes, api.Step(f.Subject()+withVolumes(g)+" is left out, because it was not failed over; to bring it home too, run",
				api.FailbackScope{Machine: f.Home + "/" + f.GroupName}.Command()))
		}
	}

	slices.Sort(notes)
	return order, slices.Compact(notes)
}

// withVolumes returns the words that name a group's volumes after the group itself, or "".
func withVolumes(g *rpc.GroupStatus) string {
	var names []string
	for _, v := range g.GetVolumes() {
		names = append(names, v.GetName())
	}
	if len(names) == 0 {
		return ""
	}
	return " with " + english.PluralWord(len(names), "volume", "") + " " + strings.Join(names, ", ")
}

// stayingNotes names the volumes that the serving gateways of a gateway's failback have in groups of
// their own. They may have been created for the home site's hosts, and no failback returns them. Only
// a node knows these groups.
func (s *Manager) stayingNotes(run api.FailbackRun) (notes []string) {
	if !s.atNode() || !run.OfGateway() {
		return nil
	}

	// The record names a serving gateway only after its first task, and the cluster only until the switch.
	st, _, _ := s.c.Cluster.Latest()
	servers := s.coordinator.Servers(run.ID)
	for _, m := range run.Machines {
		servers = append(servers, serverOf(cluster.GroupByID(st, m.GroupID), m.Home))
	}

	for _, g := range st.GetGroups() {
		server := g.GetGatewayName()
		hasAttached := g.GetMachine().GetKind() == "" && len(g.GetVolumes()) > 0
		if hasAttached && slices.Contains(servers, server) && s.c.homeOf(g) == server {
			notes = append(notes, fmt.Sprintf("group %s%s stays at the standby site, because it was created there; "+
				"to move it, hand it to gateway %s, as guide/groups.md describes", describe.GroupName(g), withVolumes(g), run.Machines[0].Home))
		}
	}

	slices.Sort(notes)
	return notes
}

// disksOf returns the disks of the failover. If the cluster has no record of them, these are the
// files that the gateway at the standby site had adopted. A gateway must not choose what a node
// overwrites, so each needs a sidecar that names one of the group's volumes.
func (n nodeTasks) disksOf(o failback.Order, volumes map[string]failback.Volume) []failback.Disk {
	if len(o.Place.Disks) > 0 {
		return o.Place.Disks
	}

	var disks []failback.Disk
	for _, path := range o.Adopted {
		id, _ := disk.RecordedVolume(path) // the status reports a volume without a standby disk
		for name, v := range volumes {
			if v.ID == id.String() {
				disks = append(disks, failback.Disk{
					Volume: name,
					Node:   n.Proc.CertName,
					Kind:   string(disk.Raw),
					Path:   path,
				})
			}
		}
	}

	return disks
}

// replacedPoint returns the point from which a restore onto disks has continued, for a group whose
// record does not name it.
func (n nodeTasks) replacedPoint(ctx context.Context, o failback.Order) (*rpc.PointInfo, error) {
	first, err := n.point(ctx, o.Group, "overwrite", "")
	if err != nil {
		return nil, err
	}
	id, _ := groupID(o.Group) // point has checked it
	before, err := cluster.PointsBefore(ctx, n.Cluster.Calls, id, first.GetNumber(), 1, false)
	if err != nil || len(before.Points) == 0 {
		return first, apierr.FromCluster(err)
	}
	return before.Points[0], nil
}

// removeSnapshots removes the names that serving the group at the standby site and its handover
// have given to points. The points stay until retention deletes them.
func (n nodeTasks) removeSnapshots(ctx context.Context, o failback.Order) error {
	if err := n.removeName(ctx, o.Group, handoverSnapshot(o.Failback)); err != nil {
		return err
	}

	// automatic gives, by point, the start of its name. A gateway before release 0.8.0 names the
	// handover's point after the time, so that point is found by its number.
	automatic := map[string]string{fmt.Sprint(o.Last.End): migration.SnapshotPrefix}
	if !o.Canceled && len(o.Adopted) > 0 {
		automatic["overwrite"] = "overwrite"
		automatic[o.Base] = "replaced-"
	}

	for label, prefix := range automatic {
		p, err := n.point(ctx, o.Group, label, "")
		earlierOverwrite := label == "overwrite" && describe.RPCPoint(p.GetPoint()).Timeline != o.Last.Timeline // unwritten disks need none
		if err == nil && strings.HasPrefix(p.GetName(), prefix) && p.GetName() != o.Unsent.Snapshot && !earlierOverwrite {
			err = n.namePoint(ctx, p, "")
		}
		if err != nil && !errors.Is(err, api.ErrNotFound) && !errors.Is(err, rpc.ErrInUse) { // a locked point keeps its name
			return err
		}
	}

	return nil
}

// removeName removes a name from all points that have it, from the newest to the first locked one.
func (n nodeTasks) removeName(ctx context.Context, groupID, name string) error {
	for {
		p, err := n.point(ctx, groupID, name, "")
		if err == nil {
			err = n.namePoint(ctx, p, "")
		}

		if errors.Is(err, api.ErrNotFound) || errors.Is(err, rpc.ErrInUse) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
