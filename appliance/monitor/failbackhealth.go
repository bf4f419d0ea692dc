package monitor

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// adviseFailbacks gives each read-only group that is failing back the next step of that failback.
// The group's own advice would be to start it.
func adviseFailbacks(groups []api.Group, runs []api.FailbackRun) {
	for i, g := range groups {
		if run, found := failbackOf(g, runs); found && isReadOnly(g.Health) {
			groups[i].Health.Action = nextStepOf(run)
		}
	}
}

// markReturning corrects the groups of attached volumes that a failback hands over. The serving
// gateway does that by a migration, after which the cluster no longer reports the group's home.
func markReturning(groups []api.Group, runs []api.FailbackRun) {
	for i := range groups {
		g := &groups[i]
		run, found := failbackOf(*g, runs)
		if !found {
			continue
		}

		m := run.Machines[slices.IndexFunc(run.Machines, func(m api.FailbackMachine) bool { return m.GroupID == g.ID })]
		if !m.Served {
			continue
		}

		g.Closed = m.Closed()
		if run.Stage == api.StageStopping && (g.Migration == "following" || g.Migration == "cutover") {
			g.Migration = ""
		}
		if g.Gateway != nil && g.Gateway.Name != m.Home {
			g.Gateway.Home = m.Title()
		}
	}
}

// explainReadOnly corrects the health h of a gateway whose read-only groups may be failing back. A
// failback that is held up comes first, and then a group that no failback returns.
func explainReadOnly(h api.Health, groups []api.Group, runs []api.FailbackRun) api.Health {
	if !isReadOnly(h) {
		return h
	}
	for _, run := range runs {
		if heldUp := run.Health(); heldUp.State != api.HealthOK {
			return heldUp
		}
	}

	var step string
	var stranded []api.Group
	for _, g := range groups {
		if !isReadOnly(g.Health) {
			continue
		}
		if run, found := failbackOf(g, runs); found {
			step = cmp.Or(step, nextStepOf(run))
		} else {
			stranded = append(stranded, g)
		}
	}

	switch {
	case step == "":
	case len(stranded) > 0:
		h = stranded[0].Health
		h.Reason = "group " + stranded[0].Name + ": " + h.Reason
	default:
		h.Action = step
	}
	return h
}

func isReadOnly(h api.Health) bool {
	return h.State == api.HealthDegraded && h.Rule == api.RuleReadOnly
}

func failbackOf(g api.Group, runs []api.FailbackRun) (_ api.FailbackRun, found bool) {
	for _, run := range runs {
		if run.Returns(g) {
			return run, true
		}
	}
	return api.FailbackRun{}, false
}

func nextStepOf(run api.FailbackRun) string {
	return cmp.Or(run.Advice(), run.Action, api.Step("wait for the failback; to see its progress", run.Command()+" --status"))
}
