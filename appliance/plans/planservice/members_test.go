package planservice

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/monitor/judge"
	"github.com/weirstor/weir/replicate/rpc"
)

const siteFile = shopFile + "  - others: all\n"

// addVM adds a running VM on a host that was lost just now.
func (s *fakeSite) addVM(host, name string) *rpc.GroupStatus {
	g := s.addGroup(name)
	protect(g)
	g.GatewayName, g.Machine.Protector, g.Machine.Home = host, host, &rpc.MachineHome{Gateway: host, Power: api.PowerRunning}
	g.HeadTime = time.Now().UnixNano()
	return g
}

func (s *fakeSite) expectMembers(want string) {
	s.t.Helper()
	got := map[string][]string{}
	for _, p := range s.service.Summaries() {
		for _, g := range p.Groups {
			got[p.Name] = append(got[p.Name], g.Name)
		}
	}
	if fmt.Sprint(got) != "map["+want+"]" {
		s.t.Fatalf("the members are %v, want %s", got, want)
	}
}

// planProblem returns what the judge has against the machine's place in the plans.
func (s *fakeSite) planProblem(g *rpc.GroupStatus) string {
	f := judge.FromCluster(g, time.Now())
	f.Plans = s.service.Summaries()
	for _, p := range judge.Machine(f).Recovery.Problems {
		if p.Rule == api.RuleUnplanned && p.Severity == api.SeverityRisk {
			return p.Text
		}
	}
	return ""
}

func (s *fakeSite) maintainOnce() {
	ctx, cancel := context.WithTimeout(s.t.Context(), maintainPoll+time.Second)
	defer cancel()
	s.service.maintain(ctx)
}

func TestPlanFollowsTheSite(t *testing.T) {
	scenario(t, "a machine in no plan", func(s *fakeSite) {
		g := s.addVM("gw", "new")
		before := s.planProblem(g)
		s.must(s.set("shop", siteFile+"exclude: new\n"))
		if s.expectMembers("shop:[gw/db gw/web]"); !strings.Contains(before, "in no recovery plan") || s.planProblem(g) != "" {
			s.t.Errorf("%q, and then %q", before, s.planProblem(g))
		}
	})

	scenario(t, "the draft takes later machines", func(s *fakeSite) {
		s.addVM("gw", "old")
		draft, err := s.service.DraftPlan(s.t.Context(), "shop", "")
		s.must(err)
		_, err = s.service.SetPlan(s.t.Context(), "shop", api.PlanSet{Plan: draft.Plan})
		s.must(err)
		g := s.addVM("gw2", "new")
		s.addGroup("volumes")
		s.expectMembers("shop:[gw/db gw/web gw/old gw2/new]")

		before := s.planProblem(g)
		if s.maintainOnce(); !strings.Contains(before, "not been checked") || s.planProblem(g) != "" || s.plan().Source != draft.Source {
			s.t.Errorf("%q, and then %q", before, s.planProblem(g))
		}

		var released struct { // what a node of release 0.4.0 reads
			Plan     struct{ Machines []struct{ Group string } }
			GroupIDs map[string]string `json:"group_ids"`
		}

		s.must(json.Unmarshal([]byte(s.state.Plans.Get("plan/shop")), &released))
		if len(released.Plan.Machines) != 4 || released.GroupIDs["gw2/new"] == "" {
			s.t.Errorf("%+v", released)
		}
	})

	scenario(t, "two plans", func(s *fakeSite) {
		a := s.addVM("gw", "a")
		s.addVM("gw2", "b")
		s.must(s.set("shop", siteFile))
		s.refuses("already has all other", func() error { return s.set("east", "{name: east, steps: [{others: all}]}") })
		s.must(s.set("east", "{name: east, steps: [{others: gw2}]}"))
		s.expectMembers("east:[gw2/b] shop:[gw/db gw/web gw/a]")
		a.GatewayName = "gw2"
		s.must(s.set("shop", siteFile+"  - b\n"))
		s.expectMembers("east:[gw2/a] shop:[gw/db gw/web b]")
	})

	scenario(t, "a gateway that has lost its data", func(s *fakeSite) {
		s.addVM("gw", "a").Contact.Policy = &rpc.GroupPolicy{Retired: true}
		s.must(s.set("shop", siteFile))
		s.expectMembers("shop:[gw/db gw/web gw/a]")
	})

	scenario(t, "retired machines", func(s *fakeSite) {
		other := s.addVM("gw", "other")
		s.must(s.set("shop", siteFile))
		protect(s.db)
		s.db.Machine.Retirement, other.Machine.Retirement = &rpc.Retirement{}, &rpc.Retirement{}

		for _, s.groups = range [][]*rpc.GroupStatus{s.groups, {s.web}} { // before and after their groups are deleted
			s.must(s.set("shop", siteFile))
			if p := s.service.Summaries()[0]; !p.Readiness.Ready() {
				s.t.Error(p.Readiness)
			}
			s.hosts = []*rpc.HostRecord{{Retired: []string{s.plan().GroupIDs["gw/db"]}}}
		}

		s.expectFailover(api.PlanFailoverRequest{}, "db:skip web:start")
	})

	scenario(t, "a renamed VM", func(s *fakeSite) {
		s.addVM("gw", "a").Machine.Home.Domain = "b"
		s.must(s.set("shop", shopFile+"  - b\n"))
		s.expectFailover(api.PlanFailoverRequest{Selection: api.Selection{Machines: "b"}}, "db:skip web:skip a:start")
	})

	scenario(t, "a bridge disappears", func(s *fakeSite) {
		version := s.state.Plans.Version()
		if s.maintainOnce(); s.state.Plans.Version() != version {
			s.t.Error("a plan is checked although nothing has changed")
		}
		for _, s.hostProblems = range [][]string{{"no bridge"}, nil} {
			if s.maintainOnce(); s.service.Summaries()[0].CheckProblems != len(s.hostProblems) {
				s.t.Error(s.service.Summaries())
			}
		}
	})
}
