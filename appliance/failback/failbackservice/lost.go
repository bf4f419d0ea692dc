package failbackservice

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// stranded is an outdated group of this gateway, and the cluster's status of it.
type stranded struct {
	*group.Group
	seen *rpc.GroupStatus
}

func (g stranded) id() string { return g.Path.ID().String() }

// aliases returns the names of the group, and then those of the volumes with which it returns.
func (g stranded) aliases() []string {
	names := []string{g.id(), g.Name, g.Proc.CertName + "/" + g.Name, describe.GroupName(g.seen)}
	for _, v := range g.seen.GetVolumes() {
		names = append(names, v.GetName())
	}
	return names
}

// takeFromLost serves a request with Lost. It returns once this gateway takes the groups back by
// itself. The standby disks are left as they are, because they may hold the lost gateway's unsent
// writes.
func (s *Manager) takeFromLost(ctx context.Context, in api.FailbackRequest) (api.FailbackRun, error) {
	otherFlags := len(in.To) > 0 || in.Hold || in.Dir != "" || in.Libvirt != "" || in.Reclaim != ""
	if s.atNode() || otherFlags {
		return api.FailbackRun{}, fmt.Errorf("%w: give --lost at the home gateway, without --to, --hold, --dir, --libvirt, --release or --undo", api.ErrInvalid)
	}

	state, err := s.exchange(ctx, failback.Report{})
	if err != nil {
		return api.FailbackRun{}, s.adviseAlone(err)
	}

	groups, err := s.findStranded(ctx, in.FailbackScope, state.Runs)
	if err != nil {
		return api.FailbackRun{}, err
	}

	run := api.FailbackRun{
		ID:            "lost",
		FailbackScope: in.FailbackScope,
		Stage:         api.StageWaiting,
		Started:       time.Now().UTC(),
		Effects:       make([]string, len(groups)),
	}

	errs := make([]error, len(groups))
	daemon.InParallel(len(groups), func(i int) {
		run.Effects[i], errs[i] = s.checkStranded(ctx, groups[i])
	})
	if err := cmp.Or(errs...); err != nil {
		return api.FailbackRun{}, err
	}

	var points []string // the effects contain times that are only estimates
	for _, g := range groups {
		points = append(points, fmt.Sprint(g.id(), g.seen.GetGatewayName(), g.seen.GetHead().GetEnd(), g.seen.Obstacle() != nil))
		run.Machines = append(run.Machines, api.FailbackMachine{
			Name:    g.Name,
			GroupID: g.id(),
			Home:    s.c.Proc.CertName,
			Served:  true,
			Lost:    true,
			Aliases: g.aliases(),
		})
	}

	// Only the gateway that has a group may read its rules, so their loss cannot be predicted.
	run.Effects[len(groups)-1] += "\nThe access rules and secrets come from the provider. " +
		"If its copy is damaged, the volumes stay closed to hosts until you set new rules."

	if ok, err := confirmed(&run, in, failback.Digest(points)); !ok {
		return run, err
	}

	ctx = context.WithoutCancel(ctx) // the cancellation alone would leave the volumes at neither site
	defer s.agent.Retry()

	for i, g := range groups {
		if err := s.takeStranded(ctx, g, state.Runs); err != nil {
			return run, fmt.Errorf("group %s: %w", g.Name, err)
		}
		g.Event("warning", "failback.authorized", "a failback without the serving gateway was authorized: "+run.Effects[i])
		run.Notes = append(run.Notes, g.nextSteps())
	}

	run.Stage, run.Effects = api.StageStarting, nil
	return run, nil
}

// findStranded returns the read-only groups of this gateway that a scope names. A gateway knows a
// plan only from its failback.
func (s *Manager) findStranded(ctx context.Context, scope api.FailbackScope, runs []api.FailbackRun) (found []stranded, _ error) {
	st, err := s.c.Cluster.Refresh(ctx)
	if err != nil {
		return nil, err
	}

	run, _ := scope.Find(runs) // there need not be one
	if run.OfGateway() && run.FailbackScope != scope {
		run = api.FailbackRun{} // the name of one group selects only that group
	}

	var failedOver []stranded
	var anyNamed bool
	for _, g := range s.c.Groups.Serving() {
		seen := cluster.GroupByID(st, g.Path.ID().String())
		if seen == nil {
			continue
		}

		names := []string{g.Name, g.Path.ID().String(), s.c.Proc.CertName + "/" + g.Name, describe.GroupName(seen), seen.GetMachine().GetName()}
		for _, v := range g.Path.Volumes() {
			names = append(names, v.Name())
		}

		named := scope.Machine != "" && slices.Contains(names, scope.Machine)
		inRun := slices.ContainsFunc(run.Machines, func(m api.FailbackMachine) bool { return m.Served && m.GroupID == g.Path.ID().String() })
		if seen.GetGatewayName() == s.c.Proc.CertName {
			continue
		}

		anyNamed = anyNamed || named
		if named || inRun {
			found = append(found, stranded{g, seen})
		} else if describe.Served(seen) && seen.GetMachine().GetKind() == "" {
			failedOver = append(failedOver, stranded{g, seen})
		}
	}

	if !anyNamed && scope.Machine == s.c.Proc.CertName {
		found = append(found, failedOver...)
	}

	if len(found) == 0 {
		return nil, api.WithAdvice(fmt.Errorf("%w: this gateway has no outdated volumes of %s", api.ErrNotFound, scope.Name()),
			api.Steps(api.Step("give the name of a volume or a group that is read-only here; to list the groups", "weir group list"),
				api.Step("to fetch a group that this gateway does not have", "weir group restore --from GATEWAY/GROUP")))
	}

	return found, nil
}

// checkStranded returns what taking a group back loses and overwrites, or why that is refused.
func (s *Manager) checkStranded(ctx context.Context, g stranded) (effect string, _ error) {
	remote := describe.Group(g.seen, time.Now())
	command := api.FailbackScope{Machine: describe.HomeName(g.seen)}.Command()
	switch holder := remote.Gateway; {
	case g.Protector() != nil || g.seen.GetMachine().GetKind() != "":
		return "", api.WithAdvice(fmt.Errorf("%w: --lost is for attached volumes, and %s is a machine", api.ErrInvalid, g.Name),
			api.Step("if its host at the standby site is lost, give its failback up at a node, and then use the last point that has arrived here",
				api.FailbackScope{Machine: g.Name}.Command()+" --release"))
	case describe.FailedOver(g.seen):
		return "", errNotServed(g.seen)
	case holder.State == api.GatewayHeard || holder.State == api.GatewayUnknown:
		return "", api.WithAdvice(fmt.Errorf("%w: group %s was not taken, because %s", api.ErrConflict, g.Name, holder.Text()),
			api.Steps("a gateway counts as lost once it has been unreachable for 15 seconds",
				api.Step("to bring the volumes home with all their writes, run on a provider node and then here", command)))
	}

	h, err := homeVolumes{s.c}.check(ctx, g.Group, g.Path.ID())
	if err != nil {
		return "", err
	}
	if remote.Elsewhere != nil && !h.HandedOver() { // a machine writes to the disks of its cutover
		return "", errNotServed(g.seen)
	}

	release, err := g.Shared.Access.Guard(ctx, "is being failed back", g.VolumeIDs()...)
	if err != nil {
		return "", err
	}
	release()

	loss := fmt.Sprintf("The writes that gateway %s has not sent are lost. They amount to %s, plus any later writes.", h.Name, describe.Loss(remote).Text())
	point := fmt.Sprintf("recovery point %d of %s", h.Point.End, api.TimeText(h.Time))
	if h.HandedOver() {
		loss = "No write is lost, because gateway " + h.Name + " has handed the group over."
	} else if readable := h.Readable.Point; !readable.IsZero() {
		loss = fmt.Sprintf("All writes after point %d are lost, because the provider cannot read the later points.", readable.End)
		point = fmt.Sprintf("recovery point %d", readable.End)
	}

	effect = fmt.Sprintf("%s Group %s returns at its %s. Make sure that no host still uses it at gateway %s.\n%s",
		loss, g.Name, point, h.Name, volumeEffects(g.Group, h))
	return effect, nil
}

// takeStranded ends the part of a group in any failback of the cluster, and starts to take it back.
// It can be repeated.
func (s *Manager) takeStranded(ctx context.Context, g stranded, runs []api.FailbackRun) error {
	for _, r := range runs {
		if !unfinished(r) || !slices.ContainsFunc(r.Machines, func(m api.FailbackMachine) bool { return m.GroupID == g.id() && m.LeftOut == "" }) {
			continue
		}
		if _, err := s.exchange(ctx, failback.Report{Cancel: r.ID, Lost: []string{g.id()}}); err != nil {
			return err
		}
	}

	p, err := s.gateway.Permits.Load(g.id())
	if err != nil {
		return err
	}

	if p.Open() { // the data that it has fetched is used
		if err := s.gateway.Reclaim(ctx, p, func(context.Context) error { return nil }); err != nil {
			return err
		}
	}

	if _, err = s.c.Returns.StartFailback(ctx, g.Name, api.FailbackStart{Lost: true}); err != nil {
		homeVolumes{s.c}.Unpin(p)
	}
	return err
}

// nextSteps says how to get standby disks again, and what to do with the lost gateway.
func (g stranded) nextSteps() string {
	lost, live := g.seen.GetGatewayName(), g.seen.GetMachine().GetLive()
	steps := []string{api.Step("if gateway "+lost+" returns, its volumes are outdated; copy any unsent writes that you need from them, and then run on "+lost,
		group.DeleteOutdatedCommand(g.seen.GetName()))}

	var commands []string
	for _, d := range live.GetDisks() {
		commands = append(commands, shell.Join("weir", "disk", "add", d.GetVolume(), d.GetKind(), d.GetPath(),
			"--node", cmp.Or(d.GetNode(), live.GetNode()), "--policy", "overwrite"))
	}

	if len(commands) > 0 {
		steps = append(steps, api.Step("its volumes were the standby disks; after that deletion, or if it is gone for good, reuse them by running here", commands...))
	}
	return api.Steps(steps...)
}
