package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// A direct failback is one that the home gateway runs by itself, for --lost or for the route
// POST /groups/{group}/failback. No node has a record of it, so the command describes it in the
// form of the other failbacks.

// directStages gives the stage for each state of a direct failback.
var directStages = map[string]string{
	api.FailbackFilling:   api.StageCopying,
	api.FailbackFollowing: api.StageHeld,
	api.FailbackReturning: api.StageStarting,
	api.FailbackFailed:    api.StageCanceled,
}

func isReturning(g api.Group) bool { return g.Failback != api.FailbackFailed }

// directGroups returns the groups with a direct failback that the command line means.
func (b *vmFailback) directGroups(c *cobra.Command, d *client.Client, st api.Status) []api.Group {
	groups := lookup.FailingBack(st, b.in.Machine)
	running := slices.ContainsFunc(groups, isReturning)
	if len(groups) == 0 || (running && b.in.Machine != st.Node) {
		return groups
	}

	// A failed attempt, or that of one of the gateway's groups, must not hide a node's failback.
	if run, err := b.latest(c, d); err == nil && run.Ended.IsZero() {
		return nil
	}
	return groups
}

// direct shows or cancels the direct failbacks of groups.
func (b *vmFailback) direct(c *cobra.Command, d *client.Client, st api.Status, groups []api.Group) error {
	runs, err := directRuns(c.Context(), d, st, groups)
	if err != nil {
		return err
	}
	if len(runs) == 0 {
		return api.WithAdvice(fmt.Errorf("%w: the failback has just ended", api.ErrNotFound),
			api.Step("to see the result, run", "weir group list"))
	}

	run := mergeRuns(b.in.FailbackScope, runs)
	if b.cancel {
		for i, m := range run.Machines {
			if err := d.StopFailback(c.Context(), m.Name); err != nil {
				return fmt.Errorf("group %s: %w", m.Name, err)
			}
			run.Machines[i].Progress = api.Progress{}
			run.Machines[i].Error = ""
		}

		run.Stage = api.StageCanceled
		run.Reason = "the volumes on this gateway are unchanged"
		run.Ended = st.Now
		run.Action = ""
	}

	return b.remote.Print(c, run, func(p *output.Printer) { showFailbackRun(p, run) })
}

// runAtHome describes the groups of a scope as returned, if they are at home on this gateway. That is
// all that remains of a direct failback once the gateway has taken the groups.
func runAtHome(st api.Status, scope api.FailbackScope) (_ api.FailbackRun, found bool) {
	groups := lookup.GroupsNamed(st, scope.Machine)
	if len(groups) == 0 && scope.Machine == st.Node {
		groups = slices.DeleteFunc(slices.Clone(st.Groups), func(g api.Group) bool { return g.Protection != nil })
	}

	run := api.FailbackRun{ID: "direct", FailbackScope: scope, Stage: api.StageDone, Ended: st.Now}
	for _, g := range groups {
		switch {
		case g.Deciding == api.ActRestore:
			run.Stage = api.StageStarting
			run.Ended = time.Time{}
		case g.Replication != "on" || g.Elsewhere != nil || g.ServedFor != "" || g.Protection != nil:
			return run, false
		}
		run.Machines = append(run.Machines, api.FailbackMachine{Name: g.Name, GroupID: g.ID, Home: st.Node, Served: true})
	}

	return run, st.Role == api.RoleGateway && len(groups) > 0
}

// showAtHome prints the result of runAtHome.
func showAtHome(p *output.Printer, run api.FailbackRun) {
	if run.Ended.IsZero() {
		showFailbackRun(p, run)
		return
	}

	p.Line("No failback of %s is in progress; the volumes are served at home, on this gateway.", run.Name())
	render.Advice(p, "", api.Step("after a failback with --lost, they need standby disks again; to check them, run", "weir status"))
}

// errDirect refuses to authorize a failback of groups that are already returning.
func errDirect(scope api.FailbackScope) error {
	return api.WithAdvice(fmt.Errorf("%w: this gateway is already taking %s back by itself", api.ErrConflict, scope.Name()),
		api.Step("to see the progress and the next command", scope.Command()+" --status"),
		api.Step("to cancel that failback", scope.Command()+" --cancel"))
}

// directRuns describes the direct failback of each group. It leaves out those that have ended since
// st was read.
func directRuns(ctx context.Context, d *client.Client, st api.Status, groups []api.Group) ([]api.FailbackRun, error) {
	var runs []api.FailbackRun
	for _, g := range groups {
		f, err := d.Failback(ctx, g.Name)
		if errors.Is(err, api.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("group %s: %w", g.Name, err)
		}
		runs = append(runs, directRun(st, g, f))
	}

	return runs, nil
}

func directRun(st api.Status, g api.Group, f api.Failback) api.FailbackRun {
	m := api.FailbackMachine{
		Name:    g.Name,
		GroupID: f.Group,
		Home:    st.Node,
		Served:  true,
		Aliases: []string{st.Node + "/" + g.Name},
		Error:   f.Error,
	}
	run := api.FailbackRun{
		ID:            "direct",
		FailbackScope: api.FailbackScope{Machine: g.Name},
		Stage:         directStages[f.State],
		Started:       f.Began,
	}

	switch f.State {
	case api.FailbackFailed:
		m.LeftOut = f.Error
		m.Error = ""
		run.Reason = "it has failed, and the volumes on this gateway are unchanged"
		run.Ended = st.Now
	case api.FailbackFollowing:
		if f.Error == "" {
			run.Action = workflow.HandoverSteps(f)
		}
	default:
		m.Progress = workflow.FailbackProgress(f)
	}

	run.Machines = []api.FailbackMachine{m}
	return run
}

// mergeRuns combines the failbacks of a gateway's groups. The result has the stage of the one that
// is furthest behind.
func mergeRuns(scope api.FailbackScope, runs []api.FailbackRun) api.FailbackRun {
	order := []string{api.StageCopying, api.StageHeld, api.StageStarting, api.StageCanceled}
	merged := slices.MinFunc(runs, func(a, b api.FailbackRun) int {
		return slices.Index(order, a.Stage) - slices.Index(order, b.Stage)
	})

	var machines []api.FailbackMachine
	var actions []string
	for _, run := range runs {
		machines = append(machines, run.Machines...)
		actions = append(actions, run.Action)
	}

	merged.FailbackScope = scope
	merged.Machines = machines
	merged.Action = api.Steps(actions...)
	return merged
}
