package web

import (
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// volumesOf returns the names of a group's volumes.
func (v *visit) volumesOf(groupID string) []string {
	g, _ := v.status.Group(groupID) // an unknown group has none
	return g.Volumes
}

// servedGroup is a group of attached volumes that a gateway of the standby site serves.
type servedGroup struct {
	ID, Name string
	Volumes  []string
	Gateway  string
	Since    time.Time
	Planned  bool
	Failback api.FailbackScope
	Running  bool // that failback is in progress

	HomeOnline, HomeOffline bool // neither if that is not known

	Related []api.Alert // the problems that its banner accounts for

	titles  []string // of the groups that it stands for
	partial bool     // the home gateway has other volumes, which this site does not serve
	home    string   // the gateway
	machine string   // the name of its record in the cluster
}

// Heading returns the first sentence of the banner.
func (g servedGroup) Heading() string {
	singular, plural, state := "is", "are", "failed over to this site"
	if g.Running {
		state = "failing back"
	} else if g.Planned {
		singular, plural, state = "was", "were", "moved to this site"
	}

	if len(g.titles) > 1 && !g.partial {
		return "Gateway " + g.home + " " + singular + " " + state + "."
	}
	return groupsSubject(g.titles, singular, plural) + " " + state + "."
}

// Home returns the name of the home gateway.
func (g servedGroup) Home() string { return g.home }

// hasUnservedVolumes reports, at a node, whether a gateway still has a group with volumes, or has
// cut one over that no other gateway serves.
func hasUnservedVolumes(st api.Status, gateway string) bool {
	return slices.ContainsFunc(st.Groups, func(g api.Group) bool {
		return g.Gateway != nil && g.Gateway.Name == gateway && !g.Gateway.Retired && len(g.Volumes) > 0
	})
}

// servedGroups returns, at a node, the groups that are served away from their home.
func (v *visit) servedGroups() (out []servedGroup) {
	if !v.atNode() {
		return nil
	}

	list, _ := v.site.opt.Source.MachineList() // a daemon that has not started serves nothing
	for _, m := range list.Items {
		g, err := v.status.Group(m.GroupID)
		if err != nil || !isServed(m) {
			continue
		}

		served := servedGroup{
			ID:       g.ID,
			Name:     g.Title(),
			Volumes:  g.Volumes,
			Gateway:  m.Live.ServedBy,
			Since:    m.Live.Since,
			Planned:  m.Live.Planned,
			Failback: api.FailbackScope{Machine: m.Name},
			titles:   []string{g.Title()},
			partial:  hasUnservedVolumes(v.status, m.Home.Gateway),
			home:     m.Home.Gateway,
			machine:  m.Name,
		}

		served.HomeOnline, served.HomeOffline = contactWith(v.status, served.home)
		if runs := activityOf(v.status, g.ID).Failbacks; len(runs) > 0 {
			served.Failback = runs[0].FailbackScope
			served.Running = true
		}

		out = append(out, served)
	}

	return out
}

func isServed(m api.MachineStatus) bool { return m.Kind == "" && canFailBack(m) }

// withServed adds the groups that this site serves, unless the situation is about them. With such
// groups, the site is not in its normal state, even if it has no problem.
func (b banners) withServed(groups []servedGroup) banners {
	b.Served = groups
	if s := b.Situation; s != nil && (s.isIncident() || s.Stage == api.SiteMoved) {
		b.Served = slices.DeleteFunc(groups, func(g servedGroup) bool { return slices.Contains(s.Machines, g.machine) })
	}

	if b.Situation == nil { // a failback has its own banner
		b.Served = slices.DeleteFunc(slices.Clone(groups), func(g servedGroup) bool { return g.Running })
	}

	b.Served = joinByHome(b.Served)
	for i, g := range b.Served {
		b.Served[i].Related = b.takeNotices(func(a api.Alert) bool {
			return a.Rule == api.RuleReadOnly && slices.Contains(g.titles, a.Subject)
		})
	}

	if len(groups) > 0 && b.Summary.Mark == "ok" {
		b.Summary = stateLabel{}
	}
	return b
}

// strandedGroup returns the group of a gateway that a failback's scope names, if another gateway
// serves its volumes.
func (v *visit) strandedGroup(scope api.FailbackScope) (api.Group, bool) {
	run, ofGateway := latestFailback(v.status.Failbacks, scope), v.namesGateway(scope)
	for _, g := range v.status.Groups {
		if !servedElsewhere(g) {
			continue
		}
		inRun := run != nil && slices.ContainsFunc(run.Machines, func(m api.FailbackMachine) bool { return m.GroupID == g.ID })
		if inRun || ofGateway || g.Called(scope.Machine) || g.Elsewhere.From == scope.Machine {
			return g, true
		}
	}
	return api.Group{}, false
}

// servedElsewhere reports, at a gateway, whether another gateway has taken over the attached
// volumes of a group.
func servedElsewhere(g api.Group) bool {
	e := g.Elsewhere
	return g.Gateway == nil && g.Attached() && e != nil && e.Holder != "" && e.Machine == ""
}
