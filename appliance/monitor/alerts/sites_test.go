package alerts

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// TestSites goes through states that last five minutes each, and checks the notifications in each.
func TestSites(t *testing.T) {
	type step struct {
		status api.Status
		want   string
	}

	degraded := api.Health{State: api.HealthDegraded, Reason: "something"}

	gateways := func(unheard time.Duration, states ...string) (st api.Status) {
		for i, state := range states {
			st.Groups = append(st.Groups, api.Group{
				Name:    "main",
				Volumes: []string{"web"},
				Gateway: &api.GatewayContact{Name: "abc"[i : i+1], State: state, UnheardSeconds: unheard.Seconds()},
			})
		}
		return st
	}

	outage := func(g api.Group) api.Status {
		return api.Status{Health: degraded, Outage: &api.Outage{Reason: "refused"}, Groups: []api.Group{g}}
	}

	twoGroups := func(first string) api.Status {
		st := gateways(0, first, "silent")
		st.Groups[1].Name, st.Groups[1].Gateway.Name = "shop", "a"
		return st
	}

	behind, noDisk := gateways(0, "heard"), gateways(0, "heard")
	behind.Groups[0].LagSeconds = 301

	noDisk.Groups[0].Recovery = api.Recovery{
		State:    api.RecoveryStandbyMissing,
		Rule:     api.RuleStandbyMissing,
		Problems: []api.RecoveryProblem{{Severity: api.SeverityRisk, Rule: api.RuleStandbyMissing}},
	}

	for name, steps := range map[string][]step{
		"silent over a restart of the cluster": {
			{gateways(0, "unknown"), ""}, {gateways(0, "silent"), "firing gateway_silent a/main"},
			{gateways(0, "unknown"), ""}, {gateways(0, "moved"), "resolved gateway_silent a/main"}},
		"a failover of one group starts no second alert": {{twoGroups("silent"), "firing gateway_silent a"}, {twoGroups("moved"), ""}},
		"the standby site sees lag":                      {{behind, "firing lag a/main"}, {gateways(0, "heard"), "resolved lag a/main"}},
		"an outage does not resolve a missing disk":      {{noDisk, ""}, {noDisk, "firing standby_missing a/main"}, {api.Status{Outage: &api.Outage{}}, ""}},
		"stopped": {{gateways(time.Hour, "stopped"), ""}, {gateways(25*time.Hour, "stopped"), "firing gateway_silent a/main"}},
		"one, then all": {
			{gateways(0, "heard", "silent", "heard"), "firing gateway_silent b/main"},
			{gateways(0, "silent", "silent", "silent"), "firing gateway_silent all"}},
		"a standby gateway without volumes": {{api.Status{Groups: []api.Group{{Gateway: &api.GatewayContact{Name: "a", State: "silent"}}}}, ""}},
		"an outage repairs no disk": {
			{api.Status{Health: degraded, Disks: []api.Disk{{Place: "/d", State: "failed"}}}, "firing disk_failed /d"},
			{outage(api.Group{Name: "main", CutOff: true}), "firing provider_unreachable main"},
			{api.Status{}, "resolved disk_failed /d, resolved provider_unreachable main"}},
		"an outage does not resolve missing points": {
			{api.Status{Cluster: &api.Cluster{Faults: []api.ClusterFault{{Kind: api.FaultNodeLacks, Node: "p1"}}}}, "firing node_lacks p1"},
			{outage(api.Group{Name: "main", CutOff: true}), "firing provider_unreachable main"}},
		"an outage behind a move":  {{outage(api.Group{Moved: true}), ""}},
		"what no other rule tells": {{api.Status{Health: degraded}, "firing health system"}, {api.Status{}, "resolved health system"}},
	} {
		e, now := NewEngine(mustRules(t, config.Alerts{}, 0)), start
		for i, s := range steps {
			var told []string
			for range 60 {
				now = now.Add(5 * time.Second)
				for _, c := range e.Step(now, Evaluate(&Facts{Now: now, Status: s.status})) {
					told = append(told, c.Status+" "+c.Alert.Rule.Name+" "+c.Alert.Subject)
				}
			}
			if got := strings.Join(told, ", "); got != s.want {
				t.Errorf("%s, step %d: %q, want %q", name, i, got, s.want)
			}
		}
	}
}
