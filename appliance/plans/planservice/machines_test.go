package planservice

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// protect makes g the copy of a VM whose last round is a second old.
func protect(g *rpc.GroupStatus) {
	g.Machine = &rpc.MachineRecord{
		Name:      g.Name,
		Kind:      api.SourceVM,
		Identity:  g.Name,
		Protector: "gw",
		EveryMs:   30e3,
		Home:      &rpc.MachineHome{Gateway: "gw"},
	}
	g.Contact.LagMs = new(int64(1000))
}

func TestReadinessNeedsEvidence(t *testing.T) {
	for _, c := range []struct {
		want   string
		change func(*fakeSite)
	}{
		{"older than its limit", func(s *fakeSite) { *s.db.Contact.LagMs = 301e3 }},
		{"older than its limit", func(s *fakeSite) { *s.db.Contact.LagMs = 0 }}, // the gateway knows of no round
		{"Nothing copies", func(s *fakeSite) { s.db.Machine.Protector = "" }},
		{"no longer replicates", func(s *fakeSite) { s.db.Contact.Policy = &rpc.GroupPolicy{Retired: true} }},
		{"another copy is running", func(s *fakeSite) { s.db.Machine.SetSighting("gw2", rpc.SightingRunning, nil) }},
		{"both of its nodes", func(s *fakeSite) { s.nodes = []*rpc.NodeStatus{{Name: "p1", Voter: true}, {Name: "p2", Voter: true}} }},
		{"was replaced", func(s *fakeSite) {
			s.db.Contact.Policy = &rpc.GroupPolicy{Retired: true}
			protect(s.addGroup("db"))
			s.expectFailover(api.PlanFailoverRequest{}, "db:blocked web:start")
			s.refuses("was replaced", s.failover)
		}},
	} {
		scenario(t, c.want, func(s *fakeSite) {
			problems := func() string { return strings.Join(s.service.Summaries()[0].Readiness.Problems, " ") }
			protect(s.db)
			before := problems()
			if c.change(s); before != "" || !strings.Contains(problems(), c.want) {
				s.t.Errorf("%q, and then %q", before, problems())
			}
		})
	}
}

func TestPlanOutlastsTheGateway(t *testing.T) {
	scenario(t, "migrated", func(s *fakeSite) {
		protect(s.db)
		s.db.GatewayName, s.db.Machine.Home.Gateway = "gw2", "gw2"
		s.must(s.set("shop", shopFile))
		s.refuses("already in line", func() error { return s.set("shop", shopFile+"  - db\n") })
		s.must(s.set("shop", strings.Replace(shopFile, "group: gw/db", "machine: db", 1)))
	})
}

func TestRepeatedFailoverStartsWhatIsOff(t *testing.T) {
	failOver := func(s *fakeSite) *runRecord {
		protect(s.db)
		s.must(s.failover())
		s.finish(api.ResultPassed)
		return s.plan().runs[0]
	}

	scenario(t, "power loss", func(s *fakeSite) {
		s.off = []string{failOver(s).Machines[0].GroupID}
		s.db.Gateway, s.db.Term = nil, 9 // a gateway protects it at the standby site
		s.must(s.failover())
		if r := s.begin().record; r.Machines[0].Phase != api.MachinePending || r.Machines[1].Phase != api.MachineDone || len(r.Restarted) != 1 || s.db.Term != 9 {
			s.t.Errorf("%+v", r)
		}
	})

	scenario(t, "the run is lost", func(s *fakeSite) {
		first := failOver(s)
		s.must(s.service.DeletePlan(s.t.Context(), "shop", false))
		s.must(s.set("shop", shopFile))
		s.must(s.failover())
		if r := s.plan().runs[0]; r.ID != first.ID || r.Machines[0].Domain != first.Machines[0].Domain {
			s.t.Errorf("%+v", r)
		}
	})

	scenario(t, "one machine had returned", func(s *fakeSite) {
		failOver(s)
		s.db.Gateway, s.db.Term = nil, 9
		protect(s.db)
		s.must(s.failover())
		if s.begin(); !describe.HasLeft(s.db) {
			s.t.Error("the second disaster gets the report of the first")
		}
	})
}
