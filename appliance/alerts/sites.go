package alerts

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// unknownValue returns an observation that marks a rule's value as unknown for a subject, or for all subjects if subject is
// empty. Such an observation neither fires nor resolves an alert.
func unknownValue(rule, subject string) Observation {
	return Observation{Rule: rule, Subject: subject, Value: math.NaN()}
}

// needCluster lists the rules that cannot be evaluated without a response from the cluster.
var needCluster = []string{
	RuleConflict, RuleDiskFailed, RuleNodeDown, RuleMajority, RuleNodeFull, RuleNodeLacks, RuleBucket, RuleQuota, RuleLockedQuota, RuleGatewaySilent,
}

// observeProviders returns the observations for an outage in which no provider node is reachable.
func observeProviders(st *api.Status) (out []Observation) {
	if st.Outage == nil {
		return nil
	}
	for _, rule := range needCluster {
		out = append(out, unknownValue(rule, ""))
	}
	for _, g := range st.Groups {
		if g.CutOff {
			out = append(out, Observation{RuleProviders, g.Name, 1, st.Outage.Text() + "; " + g.ExposureText(), api.OutageAction})
		}
	}
	if n := len(out) - len(needCluster); n > 1 { // the groups share one link, so raise one alert
		return append(out[:len(needCluster)], Observation{RuleProviders, allGroups, 1,
			fmt.Sprintf("%s; %d groups send nothing", st.Outage.Text(), n), api.OutageAction})
	}
	return out
}

// observeGateways observes, at a provider, whether the gateways are in contact. If there are several and all are
// unreachable, it raises a single alert, because the fault is then probably at the provider's site.
func observeGateways(groups []api.Group) (out []Observation) {
	var texts []string
	missed := make(map[string]bool)
	gateways, allSilent := make(map[string]bool), true
	for _, g := range groups {
		if !g.Awaited() {
			continue
		}
		gateways[g.Gateway.Name], allSilent = true, allSilent && g.Gateway.State == api.GatewaySilent
		if g.GatewayMissed() && missed[g.Gateway.Name] {
			continue // one alert per gateway
		} else if g.GatewayMissed() {
			missed[g.Gateway.Name] = true
			texts = append(texts, g.ContactText())
			out = append(out, Observation{RuleGatewaySilent, g.FullName(), 1, g.ContactText(), g.FailoverAction()})
		} else if g.Gateway.State == api.GatewayUnknown {
			out = append(out, unknownValue(RuleGatewaySilent, g.FullName()), unknownValue(RuleGatewaySilent, allGateways))
		}
	}
	if len(gateways) < 2 || !allSilent {
		return out
	}
	if len(texts) > gatewayNamesMax {
		texts = append(texts[:gatewayNamesMax], "weir status lists the others")
	}
	return []Observation{unknownValue(RuleGatewaySilent, ""), {RuleGatewaySilent, allGateways, 1, "no gateway is heard: " + strings.Join(texts, "; "),
		"look at this side's link first; for each site that is lost: weir failover GATEWAY/GROUP"}}
}

const (
	allGateways     = "all" // subject of the combined alert
	allGroups       = "all groups"
	gatewayNamesMax = 5 // maximum number of gateways in the combined alert's text
)

// observeHealth observes a degraded or failed state that no other rule explains, so that each problem is reported
// exactly once.
func observeHealth(st *api.Status, others []Observation) Observation {
	const subject = "system"
	h := st.Health
	unneeded := st.Outage != nil && len(st.Groups) > 0 && !slices.ContainsFunc(st.Groups, func(g api.Group) bool { return !g.Moved && g.Replication != "off" })
	if h.State != api.HealthFailed && (h.State != api.HealthDegraded || unneeded) {
		return Observation{Rule: RuleHealth, Subject: subject}
	}
	if isExplained(h, others) {
		return unknownValue(RuleHealth, subject)
	}
	return Observation{RuleHealth, subject, 1, h.State + ": " + h.Reason, h.Action}
}

// isExplained reports whether one of the other observations may already explain the degraded state h.
func isExplained(h api.Health, others []Observation) bool {
	return h.State == api.HealthDegraded && slices.ContainsFunc(defaults, func(r Rule) bool {
		wrong := func(o Observation) bool { return o.Rule == r.Name && o.Value >= 1 }
		return (r.Limit == 0 || r.Name == RuleQuota) && slices.ContainsFunc(others, wrong)
	})
}
