package planservice

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/recipe"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/plans/recoveryplan"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// temporaryGrace is how long the node leaves an idle temporary plan to the command that has set it.
const temporaryGrace = time.Minute

// volumeMove is one attempt to move groups of attached volumes to this site.
type volumeMove struct {
	*Service
	name   string // as in the request
	report func(api.Progress)

	plans  []*plan
	groups groupSet
	disks  []api.Disk
	ids    []string // of the groups that move
	notes  []string
}

// CutoverVolumes implements admin.Runs. The cutovers are those of a planned move. The groups
// that are in no plan get a temporary one.
func (s *Service) CutoverVolumes(ctx context.Context, in api.MoveRequest, report func(api.Progress)) (api.Move, error) {
	v := &volumeMove{Service: s, name: in.Name, report: report}
	if err := v.selectGroups(ctx); err != nil {
		return api.Move{}, err
	}

	// Nothing may delay the groups whose volumes are closed.
	resumes := v.hasBegun()
	if !resumes {
		if err := v.checkComplete(ctx); err != nil {
			return api.Move{}, err
		}
	}

	if err := v.planTheRest(ctx); err != nil {
		return api.Move{}, err
	}

	for _, p := range v.plans {
		if err := v.cutOver(ctx, p); err != nil {
			return api.Move{}, err
		}
	}

	served, err := v.serve(ctx)
	if err != nil {
		return api.Move{}, err
	}

	if resumes {
		for _, name := range v.unknownGroups(ctx) {
			v.notes = append(v.notes, api.Step(v.name+"/"+name+" is left out, because it has no recovery point yet. When it has one, run",
				api.MoveCommand(v.name)))
		}
	}
	return api.Move{Groups: served, Notes: v.notes}, nil
}

// selectGroups finds the groups of the request. It waits for the report of a gateway that has just
// cut one of them over.
func (v *volumeMove) selectGroups(ctx context.Context) (err error) {
	giveUp := time.Now().Add(cluster.CallTimeout)
	for {
		if v.plans, v.groups, err = v.view(ctx); err != nil {
			return err
		}

		named, ofGateway, err := v.groups.called(v.name)
		if err != nil {
			return err
		}
		if v.disks, err = v.cluster.Disks(ctx); err != nil {
			return err
		}

		unreported := slices.ContainsFunc(named, func(id string) bool {
			g := v.groups[id]
			hasDisk := slices.ContainsFunc(v.disks, func(d api.Disk) bool { return d.GroupID == id })
			return g.GetContact().GetPolicy().GetMigrating() && !leftHome(g) && !hasDisk
		})
		if !unreported || time.Now().After(giveUp) {
			return v.keepMovable(named, ofGateway)
		}

		if err := backoff.Sleep(ctx, daemon.ProgressInterval); err != nil {
			return err
		}
	}
}

// called returns the IDs of the groups whose home is the gateway with the name, or else that of the
// one group that has the name, or a volume with it.
func (set groupSet) called(name string) (ids []string, ofGateway bool, _ error) {
	matching := func(matches func(id string, g *rpc.GroupStatus) bool) (found []string) {
		for id, g := range set {
			if matches(id, g) && !isRetired(g) {
				found = append(found, id)
			}
		}
		slices.SortFunc(found, func(a, b string) int {
			return cmp.Compare(describe.HomeName(set[a]), describe.HomeName(set[b]))
		})
		return found
	}

	if ids = matching(func(_ string, g *rpc.GroupStatus) bool { return describe.HomeGateway(g) == name }); len(ids) > 0 {
		return ids, true, nil
	}

	ids = matching(func(id string, g *rpc.GroupStatus) bool {
		hasVolume := slices.ContainsFunc(g.GetVolumes(), func(v *rpc.VolumeState) bool { return v.GetName() == name })
		return hasVolume || slices.Contains([]string{id, describe.HomeName(g), describe.HomeGroup(g)}, name)
	})

	list := api.Step("to list the groups with their gateways", "weir group list")
	switch len(ids) {
	case 0:
		return nil, false, api.WithAdvice(fmt.Errorf("%w: no gateway, group or volume with a recovery point is called %.140q", api.ErrNotFound, name), list)
	case 1:
		return ids, false, nil
	}
	return nil, false, api.WithAdvice(fmt.Errorf("%w: %d groups match %s, so name one as GATEWAY/GROUP", api.ErrConflict, len(ids), name), list)
}

// keepMovable selects the groups that can be served, and notes why the others are left out.
func (v *volumeMove) keepMovable(ids []string, ofGateway bool) error {
	for _, id := range ids {
		g := v.groups[id]
		p, entry := v.entryOf(id)
		name := describe.HomeName(g)

		var note string
		switch {
		case p != nil && !entry.Serve:
			note = api.Step(name+" is left out, because a plan starts its machine. To move it",
				shell.Join("weir", "migrate", "cutover", "--plan", p.name(), "--machine", name))
		case g.GetMachine().GetKind() != "":
			note = api.Step(name+" is left out, because only a plan starts a machine. To create one", "weir recovery new site --set")
		case describe.FailedOver(g):
			note = api.Step(name+" is left out, because it was failed over. To serve it", api.ServeCommand(name))
		case describe.HandedOver(g):
			note = name + " is left out, because it was handed over to another gateway."
		case ofGateway && describe.HasLeft(g) && !v.continues(p, id):
			note = api.Step(name+" is left out, because it was cut over earlier, and a machine may use its disks. To serve it",
				api.MoveCommand(name))
		default:
			v.ids = append(v.ids, id)
			continue
		}

		v.notes = append(v.notes, note)
	}

	if len(v.ids) == 0 {
		return api.WithAdvice(fmt.Errorf("%w: %s has no attached volumes to move", api.ErrConflict, v.name), v.notes...)
	}
	return nil
}

// entryOf returns the plan of a group and its entry there, or nil.
func (v *volumeMove) entryOf(id string) (*plan, api.PlanMachine) {
	for _, p := range v.plans {
		if i := slices.IndexFunc(p.Plan.Machines, func(m api.PlanMachine) bool { return p.GroupIDs[m.Group] == id }); i >= 0 {
			return p, p.Plan.Machines[i]
		}
	}
	return nil, api.PlanMachine{}
}

// continues reports whether the latest move of p has cut a group over. p may be nil.
func (v *volumeMove) continues(p *plan, id string) bool {
	if p == nil {
		return false
	}
	last := p.newest(func(r *runRecord) bool { return r.Kind == api.RunMove })
	m := machineOf(last, id)
	return m != nil && last.hasMoved(*m, v.groups[id])
}

// planTheRest adds the groups that are at home and in no plan to the temporary plan of their gateway.
func (v *volumeMove) planTheRest(ctx context.Context) (err error) {
	var names []string
	for _, id := range v.ids {
		if p, _ := v.entryOf(id); p == nil && !leftHome(v.groups[id]) {
			names = append(names, describe.GroupName(v.groups[id]))
		}
	}
	if len(names) == 0 {
		return nil
	}

	draft := api.RecoveryPlan{Name: fmt.Sprintf("move.%.27s", describe.HomeGateway(v.groups[v.ids[0]]))}
	if earlier := named(v.plans, draft.Name); earlier != nil {
		if !earlier.Temporary {
			return api.Advise(fmt.Errorf("%w: the move needs the name of plan %s", api.ErrConflict, draft.Name),
				"add %s to a plan, and repeat the command", strings.Join(names, ", "))
		}
		names = slices.AppendSeq(names, maps.Keys(earlier.GroupIDs))
	}

	v.report(api.Progress{What: "checking the destination"})
	recoveryplan.ServeFirst(&draft, names)
	if _, err := v.setPlan(ctx, draft.Name, api.PlanSet{Plan: &draft}, true); err != nil {
		return err
	}

	v.plans, v.groups, err = v.view(ctx)
	return err
}

// hasBegun reports whether an earlier attempt may have left a group between the sites. Only a plan
// knows what such a group needs.
func (v *volumeMove) hasBegun() bool {
	return slices.ContainsFunc(v.ids, func(id string) bool {
		p, _ := v.entryOf(id)
		return describe.HasLeft(v.groups[id]) || (p != nil && !leftHome(v.groups[id]))
	})
}

// checkComplete refuses the move if a group would stay behind for want of data at this site.
func (v *volumeMove) checkComplete(ctx context.Context) error {
	var lacking, commands []string
	var gateway string
	for _, id := range v.ids {
		g := v.groups[id]
		for _, volume := range g.GetVolumes() {
			name, own := volume.GetName(), disksOf(id, volume, v.disks, v.node())
			if leftHome(g) || slices.ContainsFunc(own, isFilled) {
				continue
			}

			gateway = g.GetGatewayName()
			lacking = append(lacking, "volume "+name)
			if len(own) == 0 {
				commands = append(commands, shell.Join("weir", "disk", "add", name, "raw", "/path/to/"+name+".img"))
			}
			commands = append(commands, "weir wait "+shell.Word(name))
		}
	}

	for _, name := range v.unknownGroups(ctx) {
		gateway = v.name
		lacking = append(lacking, "group "+name)
		commands = append(commands, "weir group show "+shell.Word(name))
	}
	if len(lacking) == 0 {
		return nil
	}

	return api.WithAdvice(fmt.Errorf("%w: nothing was changed, because node %s has no filled standby disk for %s",
		api.ErrConflict, v.node(), api.ShortList(lacking, describe.NamesMax)),
		api.Step("repeat the command when the disks are filled, or move the other groups by name. For the disks, run on "+gateway, commands...))
}

// unknownGroups returns, for the move of a whole gateway, its groups that have no recovery point yet.
// A gateway that does not answer cannot cut over either, so that is no error here.
func (v *volumeMove) unknownGroups(ctx context.Context) []string {
	known, ofGateway, _ := v.groups.called(v.name) // selectGroups has accepted the name
	if !ofGateway {
		return nil
	}

	names, _ := v.failovers.GroupsAt(ctx, v.name)
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(known, func(id string) bool { return describe.HomeGroup(v.groups[id]) == name })
	})
}

// cutOver moves those of the groups that are in p, and returns an error unless all are served.
func (v *volumeMove) cutOver(ctx context.Context, p *plan) error {
	members := p.memberIDs()
	ids := slices.DeleteFunc(slices.Clone(v.ids), func(id string) bool {
		return !members[id] || (leftHome(v.groups[id]) && !v.continues(p, id))
	})
	if len(ids) == 0 {
		return nil
	}

	in := api.PlanCutoverRequest{Plan: p.name(), Machines: strings.Join(ids, ",")}
	run, err := v.CutoverPlan(ctx, in, v.report)
	if p.Temporary {
		v.dropTemporary(ctx, p.name())
	}
	if err != nil && p.Temporary {
		return api.WithAdvice(err, v.repeatAdvice())
	}
	if err != nil {
		return err
	}

	return v.checkRun(ctx, run, ids)
}

// checkRun returns an error if the run has not served all of the groups. It says where each volume
// can be used now.
func (v *volumeMove) checkRun(ctx context.Context, run api.Run, ids []string) error {
	var failures, moved []string
	for _, m := range run.Machines {
		switch {
		case !slices.Contains(ids, m.GroupID):
		case succeeded(m.Result):
			for _, volume := range v.groups[m.GroupID].GetVolumes() {
				moved = append(moved, volume.GetName())
			}
		case v.hasLeftHome(ctx, m.GroupID):
			failures = append(failures, m.Group+" is closed at both sites: "+cmp.Or(m.Explanation, run.Error))
		default:
			failures = append(failures, m.Group+": "+cmp.Or(m.Explanation, run.Error))
		}
	}
	if len(failures) == 0 {
		return nil
	}

	err := fmt.Errorf("%w: %d of %d groups have not moved:\n%s", api.ErrConflict, len(failures), len(ids), strings.Join(failures, "\n"))
	if len(moved) == 0 {
		return api.WithAdvice(err, v.repeatAdvice())
	}

	attach := api.Step("the other groups have moved, and this site serves their volumes. To print the steps for their hosts, run on the gateway of this site",
		recipe.Command(recipe.Replace, moved...))
	return api.WithAdvice(err, v.repeatAdvice(), attach)
}

func (v *volumeMove) hasLeftHome(ctx context.Context, id string) bool {
	groups, _ := v.Service.groups(ctx) // the failure is reported even without this detail
	return leftHome(groups[id])
}

func (v *volumeMove) repeatAdvice() string {
	return api.Step("no write is lost. Remove the cause, and continue with", api.MoveCommand(v.name))
}

// serve serves the groups that their gateway has cut over by itself, and describes all groups.
func (v *volumeMove) serve(ctx context.Context) ([]api.Failover, error) {
	groups, err := v.Service.groups(ctx)
	if err != nil {
		return nil, err
	}

	// The request below would fail over a group that is at home.
	for _, id := range v.ids {
		if !leftHome(groups[id]) {
			return nil, api.WithAdvice(fmt.Errorf("%w: %s is still at its gateway", api.ErrConflict, describe.HomeName(v.groups[id])), v.repeatAdvice())
		}
	}
	return v.failovers.FailoverGroups(ctx, api.FailoverGroupsRequest{Groups: v.ids, Serve: true}, v.report)
}

// idleFor returns the time since a plan was set, or its latest run has ended.
func (p *plan) idleFor(now time.Time) time.Duration {
	idle := now.Sub(p.Changed)
	for _, r := range p.runs {
		if r.unfinished() {
			return 0
		}
		idle = min(idle, time.Since(r.Ended))
	}
	return idle
}

// dropTemporary deletes a temporary plan, unless a repeated move needs it to finish a cutover. If
// that fails, watchMoves tries again.
func (s *Service) dropTemporary(ctx context.Context, name string) {
	p, groups, err := s.viewOne(ctx, name)
	if err != nil {
		return
	}

	// A gateway that was lost after the switch may not have reported its fence.
	halfMoved := func(r *runRecord) bool {
		switched := r.Cutover != nil && !r.Cutover.Switched.IsZero()
		return slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool {
			mayBeFenced := switched && len(m.Disks) > 0 && !succeeded(m.Result)
			return mayBeFenced || describe.HasLeft(groups[m.GroupID])
		})
	}
	if p.newest(halfMoved) != nil || p.newest((*runRecord).unfinished) != nil {
		return
	}

	if err := s.DeletePlan(ctx, name, false); err != nil {
		s.proc.Log.Debug("cannot delete the plan of a move yet", "plan", name, "err", err)
	}
}
