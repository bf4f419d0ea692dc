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

// volumeMove is one attempt to move a gateway, or one of its groups, to this site.
type volumeMove struct {
	*Service
	name         string // as in the request
	stopMachines bool   // likewise
	report       func(api.Progress)

	plans  []*plan
	groups groupSet
	disks  []api.Disk
	ids    []string // of the groups that move
	notes  []string
}

// CutoverVolumes implements admin.Runs. The cutovers are those of a planned move. The groups
// that are in no plan get a temporary one.
func (s *Service) CutoverVolumes(ctx context.Context, in api.MoveRequest, report func(api.Progress)) (api.Move, error) {
	if in.DryRun {
		return api.Move{}, fmt.Errorf("%w: a cutover has no dry run", api.ErrInvalid)
	}

	v := &volumeMove{Service: s, name: in.Name, stopMachines: in.StopMachines, report: report}
	if err := v.selectGroups(ctx); err != nil {
		return api.Move{}, err
	}

	// Nothing may delay the groups that are between the sites.
	resumes := v.hasBegun()
	if !resumes {
		if err := v.checkDisksCopied(); err != nil {
			return api.Move{}, err
		}
		if err := v.checkComplete(ctx); err != nil {
			return api.Move{}, err
		}
		if err := v.checkDestination(ctx); err != nil {
			return api.Move{}, err
		}
	}

	if stops := v.stops(); len(stops) > 0 && !in.StopMachines {
		return api.Move{}, api.WithAdvice(fmt.Errorf("%w: nothing was changed, because the move would stop machines:\n%s",
			api.ErrConflict, strings.Join(stops, "\n")),
			api.Step("to move them too, run", api.MoveCommand(v.name)+" --yes"), "to move only one group, name it instead of the gateway")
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
		unknown, _ := v.askGateway(ctx)
		for _, name := range unknown {
			v.notes = append(v.notes, api.Step(v.name+"/"+name+" is left out, because it has no recovery point yet. When it has one, run",
				api.MoveCommand(v.name)))
		}
	}

	var machines []string
	for _, id := range v.ids {
		if v.isMachine(id) {
			machines = append(machines, describe.HomeGroup(v.groups[id]))
		}
	}
	if len(machines) > 0 {
		v.notes = append(v.notes, api.Step("These machines have moved: "+strings.Join(machines, ", ")+". To keep them here for good, run",
			api.FinishCommand(v.gateway())))
	}
	return api.Move{Groups: served, Notes: v.notes}, nil
}

func (v *volumeMove) gateway() string { return describe.HomeGateway(v.groups[v.ids[0]]) }

// isMachine reports whether the move starts a machine on the disks of a group, and does not serve them.
func (v *volumeMove) isMachine(id string) bool {
	p, entry := v.entryOf(id)
	return v.groups[id].GetMachine().GetKind() != "" || (p != nil && !entry.Serve)
}

// stops says for each machine that is still at home how the move stops it.
func (v *volumeMove) stops() (lines []string) {
	for _, id := range v.ids {
		switch g := v.groups[id]; {
		case leftHome(g), !v.isMachine(id):
		case g.GetMachine().GetKind() == api.SourceServer:
			lines = append(lines, describe.HomeName(g)+": the server is frozen and powered off, and then starts here as a VM")
		default:
			lines = append(lines, describe.HomeName(g)+": its machine is shut down and then starts here, unless it is off")
		}
	}
	return lines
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

// keepMovable selects the groups that can move, and notes why the others are left out.
func (v *volumeMove) keepMovable(ids []string, ofGateway bool) error {
	for _, id := range ids {
		g := v.groups[id]
		p, _ := v.entryOf(id)
		name := describe.HomeName(g)

		var note string
		switch {
		case v.isMachine(id) && (describe.FailoverTerm(g) != 0 || describe.HasLeft(g) && !v.continues(p, id)):
			note = name + " is left out, because its machine was failed over or cut over earlier."
		case g.GetMachine().GetKind() != "" && !leftHome(g) && !describe.HasProtector(g):
			note = name + " is left out, because its protection has ended."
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
		return api.WithAdvice(fmt.Errorf("%w: %s has nothing to move", api.ErrConflict, v.name), v.notes...)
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
func (v *volumeMove) planTheRest(ctx context.Context) error {
	draft, err := v.draftTheRest(ctx)
	if err != nil || draft == nil {
		return err
	}
	if _, err := v.setPlan(ctx, draft.Name, api.PlanSet{Plan: draft}, true); err != nil {
		return err
	}

	v.plans, v.groups, err = v.view(ctx)
	return err
}

// draftTheRest returns that temporary plan, or nil if no group needs it.
func (v *volumeMove) draftTheRest(ctx context.Context) (*api.RecoveryPlan, error) {
	ids := map[string]string{} // by name
	for _, id := range v.ids {
		if p, _ := v.entryOf(id); p == nil && !leftHome(v.groups[id]) {
			ids[describe.GroupName(v.groups[id])] = id
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}

	name := fmt.Sprintf("move.%.27s", v.gateway())
	if earlier := named(v.plans, name); earlier != nil {
		if !earlier.Temporary {
			return nil, api.Advise(fmt.Errorf("%w: the move needs the name of plan %s", api.ErrConflict, name),
				"add %s to a plan, and repeat the command", strings.Join(slices.Sorted(maps.Keys(ids)), ", "))
		}
		maps.Copy(ids, earlier.GroupIDs)
	}

	var served, machines []string
	var nics []recoveryplan.NIC
	for _, group := range slices.Sorted(maps.Keys(ids)) {
		if !v.isMachine(ids[group]) {
			served = append(served, group)
			continue
		}
		g := v.groups[ids[group]]
		m, _ := v.newestMachine(ctx, g) // the readiness check reports an error
		machines = append(machines, group)
		nics = append(nics, recoveryplan.NICsOf(g.GetMachine().GetKind(), m)...)
	}

	draft := api.RecoveryPlan{Name: name}
	if len(machines) > 0 {
		draft = recoveryplan.Draft(name, cmp.Or(slices.Sorted(maps.Keys(v.proc.Config.Hypervisors))...), nics, machines, nil)
		draft.Drill = nil
	}
	recoveryplan.ServeFirst(&draft, served)
	return &draft, nil
}

// checkDestination refuses the move unless this site could serve or start every group. It stores no
// plan.
func (v *volumeMove) checkDestination(ctx context.Context) error {
	v.report(api.Progress{What: "checking the destination"})
	draft, err := v.draftTheRest(ctx)
	if err != nil {
		return err
	}

	plans := slices.Clone(v.plans)
	if draft != nil {
		record, err := v.parse(draft.Name, recoveryplan.Format(*draft), v.plans, v.groups)
		if err != nil {
			return fmt.Errorf("nothing was changed, because this node cannot plan the move: %w", err)
		}
		plans = append(without(plans, draft.Name), &plan{planRecord: record})
	}

	for _, p := range plans {
		ids := p.memberIDs()
		maps.DeleteFunc(ids, func(id string, _ bool) bool { return !slices.Contains(v.ids, id) || leftHome(v.groups[id]) })
		problems, err := v.obstacles(ctx, p, v.groups, ids)
		if err != nil {
			return err
		}
		if problems != "" {
			advice := []string{"remove the cause, or move the other groups by name"}
			if draft != nil && p.name() == draft.Name && len(draft.Networks) > 0 {
				advice = append(advice, api.Step("to connect all machines to one bridge, first set a recovery plan",
					"weir recovery new site --gateway "+shell.Word(v.gateway())+" --bridge BRIDGE --set"))
			}
			return api.WithAdvice(fmt.Errorf("%w: nothing was changed, because this site is not ready:\n%s", api.ErrConflict, problems), advice...)
		}
	}
	return nil
}

// hasBegun reports whether an earlier attempt may have left a group between the sites. Only a plan
// knows what such a group needs.
func (v *volumeMove) hasBegun() bool {
	return slices.ContainsFunc(v.ids, func(id string) bool {
		p, _ := v.entryOf(id)
		if p == nil || leftHome(v.groups[id]) {
			return describe.HasLeft(v.groups[id])
		}
		last := p.newest(func(r *runRecord) bool { return r.Kind == api.RunMove })
		return last != nil && (last.unfinished() || slices.ContainsFunc(last.Machines, last.mayBeFenced))
	})
}

// checkDisksCopied refuses the move if a machine has a disk that is neither copied nor excluded. Its
// gateway would refuse the cutover only after the other groups have moved.
func (v *volumeMove) checkDisksCopied() error {
	for _, id := range v.ids {
		if g := v.groups[id]; !leftHome(g) && g.GetMachine().GetUncopiedDisk() {
			return api.WithAdvice(fmt.Errorf("%w: nothing was changed, because a disk of machine %s is neither copied nor excluded",
				api.ErrConflict, describe.HomeName(g)),
				api.Step("to see the disk and the remedy, run on "+g.GetGatewayName(), "weir machine show "+shell.Word(describe.HomeGroup(g))))
		}
	}
	return nil
}

// checkComplete refuses the move if a group would stay behind for want of data at this site, or
// because of a host.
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

	unknown, hosts := v.askGateway(ctx)
	for _, name := range unknown {
		gateway = v.name
		lacking = append(lacking, "group "+name)
		commands = append(commands, "weir group show "+shell.Word(name))
	}
	if len(lacking) == 0 {
		return v.checkHosts(hosts)
	}

	return api.WithAdvice(fmt.Errorf("%w: nothing was changed, because node %s has no filled standby disk for %s",
		api.ErrConflict, v.node(), api.ShortList(lacking, describe.NamesMax)),
		api.Step("repeat the command when the disks are filled, or move the other groups by name. For the disks, run on "+gateway, commands...))
}

// checkHosts refuses the move if there are hosts.
func (v *volumeMove) checkHosts(hosts []api.AttachedHost) error {
	if len(hosts) == 0 {
		return nil
	}

	var commands []string
	for _, h := range hosts {
		command := recipe.Command(recipe.Detach, h.Volume)
		if h.Session == "" {
			command = "weir session forget " + shell.Word(h.Volume)
		}
		commands = append(commands, command)
	}
	return api.WithAdvice(fmt.Errorf("%w: nothing was changed, because %s", api.ErrConflict, api.DescribeHosts(hosts)),
		api.Step("detach the hosts. Forget a disconnected host only if you can do without the writes in its cache. Run on "+v.gateway(),
			slices.Compact(commands)...))
}

// askGateway returns, for the move of a whole gateway, its groups that have no recovery point yet, and
// its hosts. A gateway that does not answer cannot cut over either, so that is no error here.
func (v *volumeMove) askGateway(ctx context.Context) (unknown []string, _ []api.AttachedHost) {
	known, ofGateway, _ := v.groups.called(v.name) // selectGroups has accepted the name
	if !ofGateway {
		return nil, nil
	}

	names, hosts, _ := v.failovers.GroupsAt(ctx, v.name)
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(known, func(id string) bool { return describe.HomeGroup(v.groups[id]) == name })
	}), hosts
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
		case succeeded(m.Result) && !m.Serve:
		case succeeded(m.Result):
			for _, volume := range v.groups[m.GroupID].GetVolumes() {
				moved = append(moved, volume.GetName())
			}
		case v.hasLeftHome(ctx, m.GroupID) && m.Serve:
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
	command := api.MoveCommand(v.name)
	if v.stopMachines {
		command += " --yes"
	}
	return api.Step("no write is lost. Remove the cause, and continue with", command)
}

// serve serves the groups that their gateway has cut over by itself, and describes all served groups.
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

	ids := slices.DeleteFunc(slices.Clone(v.ids), v.isMachine)
	if len(ids) == 0 {
		return []api.Failover{}, nil
	}
	return v.failovers.FailoverGroups(ctx, api.FailoverGroupsRequest{Groups: ids, Serve: true}, v.report)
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

// mayBeFenced reports whether the move r has failed for m after the switch. A gateway that was lost
// then may not have reported its fence.
func (r *runRecord) mayBeFenced(m api.RunMachine) bool {
	return r.Cutover != nil && !r.Cutover.Switched.IsZero() && len(m.Disks) > 0 && !succeeded(m.Result)
}

// dropTemporary deletes a temporary plan, unless a repeated move needs it to finish a cutover. If
// that fails, watchMoves tries again.
func (s *Service) dropTemporary(ctx context.Context, name string) {
	p, groups, err := s.viewOne(ctx, name)
	if err != nil {
		return
	}

	halfMoved := func(r *runRecord) bool {
		return slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool {
			return r.mayBeFenced(m) || (m.Serve && describe.HasLeft(groups[m.GroupID]))
		})
	}
	if p.newest(halfMoved) != nil || p.newest((*runRecord).unfinished) != nil {
		return
	}

	if err := s.DeletePlan(ctx, name, false); err != nil {
		s.proc.Log.Debug("cannot delete the plan of a move yet", "plan", name, "err", err)
	}
}
