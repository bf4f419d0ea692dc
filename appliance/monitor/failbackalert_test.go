package monitor

import (
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/monitor/alerts"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestAlertsNameTheirFailback(t *testing.T) {
	health := api.Health{State: api.HealthDegraded, Reason: "any wording", Failback: "plan shop2"}
	seen := alerts.Evaluate(&alerts.Facts{Status: api.Status{Health: health}})
	if !slices.ContainsFunc(seen, func(o alerts.Observation) bool { return o.Failback == health.Failback }) {
		t.Errorf("the observations lack the failback: %+v", seen)
	}

	alert := &rpc.HostAlert{Rule: api.RuleHealth, Text: health.Reason, Failback: health.Failback}
	host := &rpc.HostRecord{Role: rights.Gateway, Name: "gw1", Report: &rpc.HostReport{Alerts: []*rpc.HostAlert{alert}}}
	if got := relayedAlerts([]*rpc.HostRecord{host}); len(got) != 1 || got[0].Failback != health.Failback {
		t.Errorf("the relayed alerts are %+v", got)
	}
}
