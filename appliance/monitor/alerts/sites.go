package alerts

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/rules"
)

// unknownValue returns an observation that marks a rule's value as unknown for a subject, or for
// all subjects if subject is empty. Such an observation neither fires nor resolves an alert.
func unknownValue(rule, subject string) Observation {
	return Observation{Rule: rule, Subject: subject, Value: math.NaN()}
}

// observeProviders returns the observations for an outage in which no provider node is reachable.
func observeProviders(st *api.Status) (out []Observation) {
	if st.Outage == nil || st.Retired {
		return nil
	}

	for _, r := range rules.All {
		if r.NeedsCluster {
			out = append(out, unknownValue(r.Name, ""))
		}
	}

	if st.Role == api.RoleProvider { // it learns about the groups from the cluster
		out = append(out, unknownValue(api.RuleLag, ""), unknownValue(api.RuleUnprotected, ""))
	}

	cut := slices.DeleteFunc(slices.Clone(st.Groups), func(g api.Group) bool { return !g.CutOff })
	if len(cut) == 0 {
		return out
	}

	g, cause, action := cut[0], st.Outage.Text(), st.Outage.Action()
	if g.Replication == "stopped" { // the cluster does not accept the gateway's certificate
		cause, action = g.Error, g.Health.Action
	}
	if len(cut) > 1 { // the groups share one link, so raise one alert
		return append(out, newObservation(api.RuleProviders, allGroups, 1, fmt.Sprintf("%s; %d groups are not being replicated", cause, len(cut)), action))
	}
	return append(out, newObservation(api.RuleProviders, g.Name, 1, cause+"; "+g.ExposureText(), action))
}

// observeGateways observes, at a provider, whether the gateways are in contact. If there are
// several and all are unreachable, it raises a single alert, because the fault is then probably at
// the provider's site.
func observeGateways(groups []api.Group, plans []api.PlanSummary) (out []Observation) {
	count := make(map[string]int) // of the groups with volumes, by gateway
	for _, g := range groups {
		if g.Gateway != nil && len(g.Volumes) > 0 {
			count[g.Gateway.Name]++
		}
	}

	// The subject must not change when one of the gateway's groups is failed over.
	subject := func(g api.Group) string {
		if count[g.Gateway.Name] > 1 {
			return g.Gateway.Name
		}
		return g.FullName()
	}

	gateways, allSilent := make(map[string]bool), true
	for _, g := range groups {
		if !g.Awaited() {
			continue
		}
		gateways[g.Gateway.Name], allSilent = true, allSilent && g.Gateway.State == api.GatewaySilent
		if g.Gateway.State == api.GatewayUnknown {
			out = append(out, unknownValue(api.RuleGatewaySilent, subject(g)), unknownValue(api.RuleGatewaySilent, api.AllGateways))
		}
	}

	var texts []string
	for _, m := range api.MissedGateways(groups) {
		texts = append(texts, m[0].Gateway.Text())
		out = append(out, newObservation(api.RuleGatewaySilent, subject(m[0]), 1, m.Text(), m.Action(plans)))
	}

	if len(gateways) < 2 || !allSilent {
		return out
	}
	if len(texts) > gatewayNamesMax {
		texts = append(texts[:gatewayNamesMax], fmt.Sprintf("and %d more", len(texts)-gatewayNamesMax))
	}

	action := api.Step("check this site's link first; then, for each site that is lost", "weir failover GATEWAY")
	if commands := api.FailoverCommands(plans, slices.Concat(api.MissedGateways(groups)...)); len(commands) > 0 {
		action = api.Step("check this site's link first; if the hosts are lost, fail over their recovery plans, which starts their machines", commands...)
	}

	return []Observation{unknownValue(api.RuleGatewaySilent, ""),
		newObservation(api.RuleGatewaySilent, api.AllGateways, 1, "no gateway is online: "+strings.Join(texts, "; "), action)}
}

const (
	allGroups       = "all groups"
	gatewayNamesMax = 5 // maximum number of gateways in the combined alert's text
)

// observeHealth observes a degraded or failed state that no other rule explains, so that each
// problem is reported exactly once.
func observeHealth(st *api.Status, others []Observation) Observation {
	const subject = "system"
	h := st.Health
	unneeded := st.Outage != nil && len(st.Groups) > 0 && !slices.ContainsFunc(st.Groups, func(g api.Group) bool { return !g.Moved && g.Replication != "off" })
	if h.State != api.HealthFailed && (h.State != api.HealthDegraded || unneeded) {
		return Observation{Rule: api.RuleHealth, Subject: subject}
	}
	if isExplained(h, others) {
		return unknownValue(api.RuleHealth, subject)
	}

	return Observation{
		Rule:     api.RuleHealth,
		Subject:  subject,
		Value:    1,
		Text:     h.State + ": " + h.Reason,
		Action:   h.Action,
		Failback: h.Failback,
	}
}

// isExplained reports whether one of the other observations may already explain the degraded state
// h.
func isExplained(h api.Health, others []Observation) bool {
	return h.State == api.HealthDegraded && slices.ContainsFunc(rules.All, func(r rules.Rule) bool {
		wrong := func(o Observation) bool { return o.Rule == r.Name && o.Value >= 1 }
		if r.AboutRecovery || r.Name == api.RuleGatewaySilent { // the loss of a host must not hide a fault of the node
			return h.Rule == r.Name
		}
		return (r.Limit == 0 || r.Name == api.RuleQuota) && slices.ContainsFunc(others, wrong)
	})
}
