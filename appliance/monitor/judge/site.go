package judge

import (
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// SiteVerdict is the situation of a site, and the part that each machine has in it.
type SiteVerdict struct {
	Situation *api.Situation // nil if the site has only attached volumes and no plans
	Members   []Member       // a node has them without a situation too, for its mails

	status    *api.Status
	nodePages map[string]string
}

// Member is a machine, or a group of attached volumes, in a SiteVerdict.
type Member struct {
	api.MachineStatus
	Stage api.SiteStage // one of IncidentStages, SiteUnknown, or ""
}

// IncidentStages lists the stages of an incident, the most urgent first. Different machines can be
// at different stages.
var IncidentStages = []api.SiteStage{api.SiteFailingOver, api.SiteHostLost, api.SiteFailbackStalled, api.SiteFailingBack, api.SiteNotStarted,
	api.SiteHostBack, api.SiteFailedOver}

// Site judges a site from a daemon's status and the verdicts about its machines. It does no I/O,
// and does not modify its arguments. nodePages has the addresses of the consoles of the nodes.
func Site(st *api.Status, list api.MachineList, nodePages map[string]string) SiteVerdict {
	v := SiteVerdict{status: st, nodePages: nodePages}
	hasMachines := slices.ContainsFunc(list.Items, func(m api.MachineStatus) bool { return m.Kind != "" })
	onlyVolumes := len(st.Volumes) > 0 && len(st.Plans) == 0 && !hasMachines
	if onlyVolumes && st.Role != api.RoleProvider {
		return v
	}

	hosts := hostStates(st)
	for _, m := range slices.Concat(list.Items, volumeGroups(st, list.Items)) {
		switch {
		case list.Stale:
			v.Members = append(v.Members, Member{m, api.SiteUnknown})
		case m.State != api.MachineRetired:
			v.Members = append(v.Members, Member{m, v.stageOf(m, hosts[m.Home.Gateway])})
		}
	}

	if onlyVolumes {
		return v
	}

	s := v.mostUrgent(list)
	for _, a := range st.Alerts {
		if v.Explains(a, nil) {
			s.Explains = append(s.Explains, a.Rule+" "+a.Subject)
		}
	}

	v.Situation = &s
	return v
}

// volumeGroups describes the groups of attached volumes as machines, because they are lost and
// failed over with their host too. A group that was cut over counts while nothing protects it.
func volumeGroups(st *api.Status, machines []api.MachineStatus) (out []api.MachineStatus) {
	for _, g := range st.Groups {
		listed := slices.ContainsFunc(machines, func(m api.MachineStatus) bool { return m.GroupID == g.ID })
		cutOver := g.Gateway != nil && g.Elsewhere != nil && g.Elsewhere.Servable() && g.Recovery.AtRisk()
		if listed || !(g.Awaited() || cutOver || (g.Gateway != nil && g.Closed)) {
			continue
		}

		m := api.MachineStatus{
			Name:     g.FullName(),
			Group:    g.FullName(),
			GroupID:  g.ID,
			State:    api.MachineProtected,
			Recovery: g.Recovery,
			Home:     api.MachinePlace{Gateway: g.Gateway.Name},
		}
		m.Plan, _ = api.PlanOf(st.Plans, g.ID)

		switch {
		case g.Closed: // the gateway that has handed it over is not its home
			m.State, m.Away = api.MachineMoved, true
			m.Home.Gateway, _, _ = strings.Cut(g.Title(), "/")
		case cutOver:
			m.State, m.Away = api.MachineMoved, true
			m.Live.Node = g.Elsewhere.Node
		case g.Recovery.AtRisk():
			m.State, m.Reason = api.MachineAtRisk, g.Recovery.Reason
		}

		out = append(out, m)
	}

	return out
}

// hostState is what a daemon knows about a host. Of the states that its groups suggest, the highest
// applies.
type hostState int

const (
	hostOffline hostState = iota
	hostUnknown
	hostOnline
	hostStopped
	hostLost
)

func hostStates(st *api.Status) map[string]hostState {
	out := map[string]hostState{}
	if st.Role != api.RoleProvider {
		out[st.Node] = hostOnline
	}

	for _, g := range st.Groups {
		c, state := g.Gateway, hostOffline
		switch {
		case c == nil:
			continue
		// A host that its UPS has shut down looks like one that reboots, until a machine misses its
		// RPO.
		case g.GatewayMissed(), c.State == api.GatewayStopped && g.Recovery.State == api.RecoveryBehind:
			state = hostLost
		case c.State == api.GatewayStopped:
			state = hostStopped
		case c.State == api.GatewayUnknown:
			state = hostUnknown
		case c.Online():
			state = hostOnline
		}

		out[c.Name] = max(out[c.Name], state)
	}

	return out
}

func (v SiteVerdict) stageOf(m api.MachineStatus, home hostState) api.SiteStage {
	if r := v.failbackOf(m.GroupID); r.Health().State != api.HealthOK {
		return api.SiteFailbackStalled
	} else if r.ID != "" {
		return api.SiteFailingBack
	}

	_, inPlan := api.PlanOf(v.status.Plans, m.GroupID)
	run := v.plan(m.Plan).Active
	switch running := run != nil && run.Kind == api.RunFailover; {
	case !m.Away && home == hostLost:
		return api.SiteHostLost
	case !m.Away && (home == hostUnknown || home == hostStopped):
		return api.SiteUnknown
	case !m.Away, m.Live.Planned, m.State == api.MachineMoved:
		return ""
	case running:
		return api.SiteFailingOver
	case m.Plan != "" && m.Live.Domain == "" && m.Protector == "" && inPlan.LastFailover != api.ResultDefined:
		return api.SiteNotStarted
	case home == hostOnline:
		return api.SiteHostBack
	case inPlan.LastFailover == api.ResultFailed:
		return api.SiteNotStarted
	}

	return api.SiteFailedOver
}

func (v SiteVerdict) mostUrgent(list api.MachineList) api.Situation {
	for _, stage := range IncidentStages {
		members := v.filter(func(m Member) bool { return m.Stage == stage && !v.leftBehind(m) })
		if len(members) > 0 {
			return v.Describe(stage, members)
		}
	}
	return v.routine(list)
}

// leftBehind reports whether m is in no plan, and its lost host has been failed over without it.
func (v SiteVerdict) leftBehind(m Member) bool {
	return m.Stage == api.SiteHostLost && m.Plan == "" && slices.ContainsFunc(v.Members, func(other Member) bool {
		return other.Away && other.Stage != "" && other.Plan != "" && other.Home.Gateway == m.Home.Gateway
	})
}

func (v SiteVerdict) filter(keep func(Member) bool) (out []Member) {
	for _, m := range v.Members {
		if keep(m) {
			out = append(out, m)
		}
	}
	return out
}

func (v SiteVerdict) plan(name string) api.PlanSummary {
	if i := slices.IndexFunc(v.status.Plans, func(p api.PlanSummary) bool { return p.Name == name }); i >= 0 {
		return v.status.Plans[i]
	}
	return api.PlanSummary{}
}

func (v SiteVerdict) failbackOf(groupID string) api.FailbackRun {
	for _, r := range v.status.Failbacks {
		if slices.ContainsFunc(r.Machines, func(m api.FailbackMachine) bool { return m.GroupID == groupID && m.LeftOut == "" }) {
			return r
		}
	}
	return api.FailbackRun{}
}
