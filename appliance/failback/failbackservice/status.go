package failbackservice

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
)

// Unfinished returns the failbacks in progress as this daemon last saw them. It makes no call.
func (s *Manager) Unfinished() []api.FailbackRun {
	if st, _, _ := s.c.Cluster.Latest(); st == nil && !s.atNode() {
		return s.fromPermits()
	}
	runs, _ := s.agent.Runs()
	return slices.DeleteFunc(slices.Clone(runs), func(r api.FailbackRun) bool { return !unfinished(r) })
}

// fromPermits describes the failbacks to this host while the cluster is unreachable.
func (s *Manager) fromPermits() (runs []api.FailbackRun) {
	permits, _ := permitFiles{s.c}.all() // the gate reports a damaged permit
	for _, p := range permits {
		same := func(r api.FailbackRun) bool { return r.ID == p.Failback }
		if !p.Open() || p.Role != failback.AtHome || slices.ContainsFunc(runs, same) {
			continue
		}

		r, over := s.agent.Find(same)
		if r.ID == "" {
			r = api.FailbackRun{
				ID:            p.Failback,
				FailbackScope: p.Scope(),
				Stage:         api.StageWaiting,
				Machines:      []api.FailbackMachine{},
			}

			// Only the failback of a gateway has several permits and no plan.
			isSibling := func(other failback.Permit) bool { return other.Failback == p.Failback && other.Group != p.Group }
			if p.Plan == "" && slices.ContainsFunc(permits, isSibling) {
				r.Machine = s.c.Proc.CertName
			}
		}

		if r.Action = reclaimAdvice(r.FailbackScope); !over {
			runs = append(runs, s.withOutage(r, p))
		}
	}

	return runs
}

// withOutage replaces the outdated errors of a failback with the outage of the cluster, if there is
// one.
func (s *Manager) withOutage(r api.FailbackRun, p failback.Permit) api.FailbackRun {
	if !s.c.Cluster.Outage().Unreached() {
		return r
	}

	r.Machines = slices.Clone(r.Machines)

	if len(r.Machines) == 0 {
		r.Machines = append(r.Machines, api.FailbackMachine{
			Name:    p.Machine,
			GroupID: p.Group,
			Home:    s.c.Proc.CertName,
			Served:  p.Served,
		})
	}

	for i := range r.Machines {
		r.Machines[i].Error = api.Obstacle("the provider cluster is unreachable", r.Action)
		r.Machines[i].Waits = false
	}

	return r
}

// Health reports a failback that has an obstacle.
func (s *Manager) Health() api.Health {
	for _, r := range s.Unfinished() {
		if h := r.Health(); h.State != api.HealthOK {
			return h
		}
	}
	return api.Health{State: api.HealthOK}
}

// OfMachine describes the failback of a group's machine, with the next command and its place. The
// reason is empty if there is none.
func (s *Manager) OfMachine(groupID string) (reason, next, at string) {
	for _, r := range s.Unfinished() {
		i := slices.IndexFunc(r.Machines, func(m api.FailbackMachine) bool { return m.GroupID == groupID && m.LeftOut == "" })
		if i < 0 {
			continue
		}

		m := r.Machines[i]
		reason = "it is returning to gateway " + m.Home + ": " + cmp.Or(m.Cause(), m.Progress.What, r.Text())
		switch {
		case slices.Contains(r.WaitsFor, m.Home):
			return reason, r.Command(), "gateway " + m.Home
		case len(r.WaitsFor) > 0:
			return reason, r.Command(), "gateway " + r.WaitsFor[0]
		case r.Stage == api.StageHeld:
			return reason, r.Command(), "node " + r.Node
		}

		return reason, r.Command() + " --status", "either site"
	}

	return "", "", ""
}
