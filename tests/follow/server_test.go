package follow

import (
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/protect/remote"
)

// TestFailedOverServerIsReported plays the agent of a server.
//
//weir:full-only
func TestFailedOverServerIsReported(t *testing.T) {
	s, ctx := newSite(t), t.Context()
	gateway, db := remote.Target{Client: s.b.gateway.Client}, calls.OfMachine{Machine: "db"}
	_, err := client.Do(ctx, gateway.Client, calls.StartProtection,
		calls.StartProtectionIn{OfMachine: db, Body: api.ProtectionStart{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceServer}}})
	s.must(err)
	s.weir(s.b.gateway, "protect", "standby", "db", s.path("standby"))

	round, err := gateway.BeginRound(ctx, "db", api.RoundBegin{
		Identity: "db",
		Disks: []api.SourceDisk{{
			Name:      "sda",
			Size:      1 << 20,
			BlockSize: 512,
		}},
	})
	s.must(err)
	_, err = gateway.SealRound(ctx, "db", round.ID, api.RoundSeal{})
	s.must(err)
	s.await(s.b.gateway, "the standby disk is ready", func(st api.Status) bool { return st.Protections()[0].StandbyState == api.StandbyDisksReady })
	s.weir(s.node, "failover", "b/db", "--force")

	s.await(s.node, "the alert fires", func(st api.Status) bool {
		orders, err := gateway.Report(ctx, "db", api.ProtectorReport{})
		if err != nil || orders.FailedOver != (orders.Stop != "") {
			t.Fatalf("the orders are %+v (%v)", orders, err)
		}
		return slices.ContainsFunc(st.Alerts, func(a api.Alert) bool { return a.Rule == api.RuleTwoCopies })
	})

	_, err = gateway.Report(ctx, "db", api.ProtectorReport{Removed: true})
	s.must(err)
	s.awaitAlert(s.node, false)
}
