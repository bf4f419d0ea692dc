package web

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
)

// banners is the top of the overview and of a group's page.
type banners struct {
	Situation *situation
	Moves     []moveBanner // of failbacks
	Served    []servedGroup
	Summary   stateLabel // shown if its text is set
	NoServer  bool       // no gateway could serve the volumes after a failover
	Notices   []banner
	Cutovers  []moveBanner // follow the notices, because they report no fault

	FirstCopies *api.FirstCopies
}

// banner is a notice on a page. ID distinguishes its elements from those of other banners.
type banner struct {
	api.Notice
	ID             string
	OffersFailover bool
}

func (b *banners) add(n api.Notice) {
	b.Notices = append(b.Notices, banner{n, fmt.Sprintf("notice-%s-%d", n.Rule, len(b.Notices)), n.Rule == api.RuleGatewaySilent})
}

func bannersOf(h api.Health, alerts []api.Alert) (out banners) {
	for _, n := range api.Notices(h, alerts) {
		if n.Rule != api.RuleHealth {
			out.add(n)
			continue
		}
		// This rule reports every problem that has no rule of its own, so its alerts need not be
		// related.
		for _, a := range append([]api.Alert{n.Alert}, n.Related...) {
			out.add(api.Notice{Alert: a})
		}
	}
	return out
}

// systemBanners returns the stateBanners, and the progress of the first copies.
func systemBanners(st api.Status) banners {
	out := stateBanners(st)
	out.FirstCopies = st.FirstCopies
	return out
}

// stateBanners returns the situation, and one banner for each other problem. With neither, it says
// whether the groups are ready for a failover.
func stateBanners(st api.Status) banners {
	h := st.Health
	if s := situationOf(st); s != nil && h.State != api.HealthStarting && h.State != api.HealthStopping {
		return s.banners(st)
	}

	if h.State == api.HealthOK && len(api.Notices(h, st.Alerts)) == 0 && len(st.Groups) > 0 {
		switch g := st.Glances()[0]; {
		case g.Standing != api.NeedsPerson:
		case g.Recovery.OneComputer && g.Recovery.AtRisk() && st.Role == api.RoleProvider:
			h = api.Health{State: api.HealthDegraded, Reason: st.OneComputerText(), Action: api.OneComputerAdvice}
		default:
			h = api.Health{State: api.HealthDegraded, Reason: "group " + g.Group.Title() + " needs attention: " + g.Why}
		}
	}

	out := bannersOf(h, st.Alerts)
	out.addMoves(st)

	switch {
	case h.State == api.HealthStarting:
		out.Summary = stateLabel{Mark: "busy", Text: "Starting: " + h.Reason}
	case h.State == api.HealthStopping:
		out.Summary = stateLabel{Mark: "busy", Text: "Shutting down"}
	case len(out.Moves)+len(out.Cutovers) > 0:
	case len(out.Notices) == 0 && len(st.Volumes) == 0:
		out.Summary = stateLabel{Mark: "ok", Text: "Weir is running. Nothing is protected yet."}
	case len(out.Notices) == 0:
		out.Summary = stateLabel{Mark: "ok", Text: noProblems + readiness(st.Groups)}
	}

	return out
}

// joinByHome makes one banner of the served groups that one failback returns, or would return.
func joinByHome(groups []servedGroup) (joined []servedGroup) {
	for _, g := range groups {
		i := slices.IndexFunc(joined, func(other servedGroup) bool {
			sameFailback := g.Running && other.Running && g.Failback == other.Failback
			return g.home == other.home && (sameFailback || (!g.Running && !other.Running))
		})
		if i < 0 {
			joined = append(joined, g)
			continue
		}

		all := &joined[i]
		all.titles = slices.Concat(all.titles, g.titles)
		all.Planned = all.Planned && g.Planned
		all.Volumes = slices.Concat(all.Volumes, g.Volumes)
		if !all.Running {
			all.Failback = api.FailbackScope{Machine: g.home}
		}
	}

	return joined
}

const noProblems = "No problems."

// allReplicated is all that the groups show. Whether a failover would work also depends on a gateway
// at the standby site, which only a node knows.
const allReplicated = " Every group has recovery points and standby disks."

// withServer says, at a node without problems, whether a gateway could serve the volumes.
func (b banners) withServer(v *visit) banners {
	hasVolumes := slices.ContainsFunc(v.status.Groups, func(g api.Group) bool { return g.Awaited() && g.Attached() })
	switch {
	case !v.atNode() || !hasVolumes || b.Summary.Mark != "ok":
	case !v.hasServer():
		b.NoServer = true
		b.Summary.Text = strings.TrimSpace(strings.TrimPrefix(b.Summary.Text, noProblems))
	case b.Summary.Text == noProblems+allReplicated:
		b.Summary.Text = noProblems + " Every group is ready for a failover."
	}
	return b
}

// hasServer reports whether the site of this node has a gateway that is not known to be down.
func (v *visit) hasServer() bool {
	list, _ := v.site.opt.Source.MachineList() // a daemon that has not started serves nothing
	return slices.ContainsFunc(list.Hosts, func(h api.MachineHost) bool {
		_, offline := contactWith(v.status, h.Gateway)
		return h.Standby && !offline
	})
}

// readiness says how much protection the groups have, when none has a problem.
func readiness(groups []api.Group) (text string) {
	count := map[string]int{}
	moved := 0
	for _, g := range groups {
		if g.Elsewhere != nil {
			moved++
		} else {
			count[g.Recovery.State]++
		}
	}

	if moved > 0 {
		text += " " + english.Plural(moved, "group has", "groups have") + " moved to another site."
	}
	if n := count[api.RecoveryPointsOnly]; n > 0 {
		text += " " + english.Plural(n, "group has", "groups have") + " recovery points, but no standby disks."
	}
	if n := count[api.RecoveryUnknown]; n > 0 {
		text += " The state of " + english.Plural(n, "group", "") + " is not known at the moment."
	}
	if text == "" && count[api.RecoveryReady] > 0 {
		return allReplicated
	}
	return text
}

// groupBanners returns one banner for each problem of a group.
func groupBanners(g api.Group, alerts []api.Alert) banners {
	h := g.Health
	if h.Reason == "" {
		h = g.Recovery.Health()
	}
	h.Runbook = api.RunbookOf(cmp.Or(h.Rule, api.RuleHealth))
	return bannersOf(h, slices.DeleteFunc(slices.Clone(alerts), func(a api.Alert) bool { return a.Group == "" || !g.Called(a.Group) }))
}
