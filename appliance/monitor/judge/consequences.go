package judge

import (
	"path"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// Explains reports whether an alert only follows from an incident. Every alert that is not listed
// here is a problem of its own. catchingUp has the group IDs of the machines whose incident has
// just ended.
func (v SiteVerdict) Explains(a api.Alert, catchingUp map[string]bool) bool {
	if a.Rule == api.RulePlanNotReady && len(v.Members) > 0 { // besides those of its check, a plan has at most one problem for each machine
		p := v.plan(a.Subject)
		affected := v.filter(func(m Member) bool {
			return (slices.Contains(IncidentStages, m.Stage) || catchingUp[m.GroupID]) &&
				slices.ContainsFunc(p.Groups, func(g api.PlanGroup) bool { return g.ID == m.GroupID })
		})
		return len(affected) > 0 && p.CheckProblems == 0 && len(p.Readiness.Problems) <= len(affected)
	}

	return slices.ContainsFunc(v.Members, func(m Member) bool {
		switch m.Stage {
		case "", api.SiteUnknown:
			return catchingUp[m.GroupID] && a.Rule == api.RuleLag && m.isSubject(a)
		case api.SiteHostLost:
			return m.ReportsLoss(a)
		}

		switch a.Rule {
		case api.RuleReadOnly, api.RuleUnprotected: // at its home, but not at the gateway that protects it meanwhile
			return m.isSubject(a) && (m.Stage == api.SiteFailingBack || m.Stage == api.SiteFailbackStalled || v.reporter(a) == m.Home.Gateway)
		case api.RuleTwoCopies: // a returning host pauses its outdated copies, but one that runs is a danger
			return m.isSubject(a) && !slices.ContainsFunc(m.Copies, func(p api.MachinePlace) bool { return p.Power != rpc.SightingPaused })
		case api.RuleLag, api.RuleStandbyMissing:
			return m.isSubject(a) && m.Stage == api.SiteFailingBack && v.failbackOf(m.GroupID).Stage != api.StageHeld && len(v.failbackOf(m.GroupID).WaitsFor) == 0
		case api.RuleHealth:
			return m.Stage == api.SiteFailbackStalled && a.Failback == v.failbackOf(m.GroupID).FailbackScope.Title()
		}

		return false
	})
}

// ReportsLoss reports whether a is an alert about the loss of the host of m.
func (m Member) ReportsLoss(a api.Alert) bool {
	host, _, _ := strings.Cut(a.Subject, "/")
	return a.Rule == api.RuleGatewaySilent && a.Subject == api.AllGateways || (a.Rule == api.RuleGatewaySilent || a.Rule == api.RuleLag) && host == m.Home.Gateway
}

// isSubject reports whether a names the group of m, as a node, its gateway or its home does.
func (m Member) isSubject(a api.Alert) bool {
	name := path.Base(m.Group)
	plain := api.UnqualifiedName(name)
	return slices.Contains([]string{m.Group, name, plain, m.Home.Gateway + "/" + name, m.Home.Gateway + "/" + plain}, a.Subject)
}

// reporter returns the gateway that has raised an alert about a group.
func (v SiteVerdict) reporter(a api.Alert) string {
	if host, _, found := strings.Cut(a.Subject, "/"); found {
		return host
	}
	return v.status.Node
}
