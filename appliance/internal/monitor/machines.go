package monitor

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/target/shell"
)

// machineHealth reports what endangers the recovery of machines whose recovery points are still recent enough.
func (s *Overview) machineHealth(groups []api.Group) api.Health {
	if risk := s.siteRisk(); risk != nil {
		return *risk
	}
	for _, g := range groups {
		if p := g.Protection; p != nil && p.State == api.ProtectionFailing {
			return api.Health{State: api.HealthDegraded, Rule: api.RuleMachine, Reason: "machine " + p.Machine + " gets no new recovery points: " + p.Reason,
				Action: api.Step("its recovery points are not affected; for details", "weir protect show "+shell.Word(p.Machine))}
		}
	}
	for _, p := range s.Plans() {
		if d := p.LastDrill; d != nil && (d.Result == api.ResultFailed || d.Late()) {
			return api.Health{State: api.HealthDegraded, Rule: api.RuleDrillFailed, Reason: "the last drill of plan " + p.Name + " " + d.Text(),
				Action: api.Step("to see why", "weir recovery report "+shell.Word(p.Name)+" "+shell.Word(d.ID))}
		}
	}
	return api.Health{State: api.HealthOK}
}

// siteRisk applies describe.SiteRisk, at a node, to the homes of the protected machines.
func (s *Overview) siteRisk() *api.Health {
	if s.proc.HasGateway() {
		return nil
	}
	seen, _, _ := s.cluster.Latest()
	var gateways []string
	for _, g := range seen.GetGroups() {
		if describe.HasProtector(g) && g.GetMachine().GetLive() == nil {
			gateways = append(gateways, g.GetGatewayName())
		}
	}
	return describe.SiteRisk(seen, gateways)
}
