package planservice

import (
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/plans/planmove"
	"github.com/weirstor/weir/replicate/rpc"
)

// expectFailover checks the review of a request, and that the failover then does the same.
func (s *fakeSite) expectFailover(in api.PlanFailoverRequest, want string) {
	s.t.Helper()
	in.Plan = "shop"
	version, before := s.state.Plans.Version(), groupsOf(s.CachedStatus())
	review, err := s.service.ReviewFailover(s.t.Context(), in)
	s.must(err)

	var got []string
	for _, m := range review.Machines {
		got = append(got, path.Base(m.Name)+":"+m.Action)
	}

	if strings.Join(got, " ") != want || s.state.Plans.Version() != version {
		s.t.Fatalf("the review is %s, want %s: %+v", got, want, review)
	}

	s.must(s.failoverWith(in))
	s.finish(api.ResultPassed)

	r, after := s.plan().runs[0], groupsOf(s.CachedStatus())
	for _, m := range review.Machines {
		result := map[string]string{
			api.ReviewStart:   api.ResultPassed,
			api.ReviewDefine:  api.ResultDefined,
			api.ReviewBlocked: api.ResultFailed,
		}[m.Action]
		ran, fenced := machineOf(r, m.GroupID), describe.HasLeft(after[m.GroupID])
		if result != "" && (ran.Result != result || succeeded(result) && ran.Point.Digest != m.Point.Digest) || fenced != (succeeded(result) || describe.HasLeft(before[m.GroupID])) {
			s.t.Fatalf("reviewed as %+v, but ran as %+v; fenced: %v", m, ran, fenced)
		}
	}
}

func ofHost(name string) api.PlanFailoverRequest {
	return api.PlanFailoverRequest{Selection: api.Selection{Hosts: name}}
}

func TestFailoverOfASelection(t *testing.T) {
	var all api.PlanFailoverRequest
	twoHosts := func(name string, test func(*fakeSite, *rpc.GroupStatus)) {
		scenario(t, name, func(s *fakeSite) {
			g := s.addVM("gw2", "erp")
			s.must(s.set("shop", siteFile))
			test(s, g)
		})
	}

	twoHosts("one host after the other", func(s *fakeSite, erp *rpc.GroupStatus) {
		erp.Contact.State = api.GatewayHeard
		const advice = "weir failover --plan shop --host gw"
		if err := s.failover(); err == nil || !strings.Contains(api.ProblemOf(err).Action, advice+"\n") || s.service.Summaries()[0].FailoverCommand("gw") != advice {
			s.t.Fatal(err)
		}

		s.refuses(`no machine of host "gw3"`, func() error { return s.failoverWith(ofHost("gw,gw3")) })
		s.expectFailover(ofHost("gw"), "db:start web:start erp:skip")
		s.refuses("not known to be gone", s.failover)
		erp.Contact.State = api.GatewaySilent
		s.expectFailover(ofHost("gw2"), "db:keep web:keep erp:start")
		s.addVM("gw2", "new")
		s.expectFailover(all, "db:keep web:keep erp:keep new:start")
	})

	twoHosts("each to its own time", func(s *fakeSite, _ *rpc.GroupStatus) {
		s.expectFailover(ofHost("gw"), "db:start web:start erp:skip")
		in := failoverAt("good")
		in.Machines = "erp"
		s.expectFailover(in, "db:skip web:skip erp:start")
		s.off = []string{describe.UUID(s.db.Group)}
		s.expectFailover(ofHost("gw"), "db:start web:keep erp:skip")
		if s.failedOver[2].Point.End != 10 || len(s.plan().runs) != 2 {
			s.t.Error(s.failedOver)
		}
	})

	twoHosts("a second host is lost during the run", func(s *fakeSite, erp *rpc.GroupStatus) {
		s.must(s.failoverWith(ofHost("gw")))
		in := ofHost("gw2")
		in.Plan = "shop"
		if _, err := s.service.FailoverPlan(s.t.Context(), in, func(api.Progress) { s.finish(api.ResultPassed) }); err != nil || !describe.HasLeft(erp) {
			s.t.Error("the request has only followed the first run", err)
		}
	})

	scenario(t, "after another host was moved", func(s *fakeSite) {
		s.beginMove()
		s.reportBoth(planmove.Verified)
		s.db.Contact.State, s.web.Contact.State, s.disks = api.GatewayMoved, api.GatewayMoved, nil
		s.reportBoth(planmove.Ended)
		s.finish(api.ResultPassed)
		s.refuses("may already have started", s.failover)
		s.addVM("gw2", "erp")
		s.must(s.set("shop", siteFile))
		s.expectFailover(all, "db:skip web:skip erp:start")
	})

	twoHosts("a drill of a part proves nothing about the rest", func(s *fakeSite, _ *rpc.GroupStatus) {
		s.must(s.drill())
		s.finish(api.ResultFailed)
		s.must(s.drillWith(api.DrillRequest{Selection: api.Selection{Hosts: "gw2"}}))
		s.refuses("has not finished", s.drill)
		s.finish(api.ResultPassed)
		if p := s.service.Summaries()[0]; p.LastPassed != nil || p.LastDrill.Result != api.ResultFailed || p.Groups[0].LastDrill != api.ResultFailed || p.Groups[2].LastDrill != api.ResultPassed {
			s.t.Errorf("%+v", p)
		}
	})
}

func TestOneMachineHoldsUpNoOther(t *testing.T) {
	var all api.PlanFailoverRequest
	scenario(t, "its group is gone", func(s *fakeSite) {
		s.groups = s.groups[1:]
		s.expectFailover(all, "db:blocked web:start")
	})

	scenario(t, "its disks are refused", func(s *fakeSite) {
		s.broken = describe.UUID(s.db.Group)
		s.expectFailover(all, "db:blocked web:start")
		s.refuses("injected", s.failover)
		s.broken = ""
		s.expectFailover(all, "db:start web:keep")
	})

	scenario(t, "its disks fail after the dry run", func(s *fakeSite) {
		s.must(s.failover())
		s.broken = describe.UUID(s.db.Group)
		if m := s.begin().record.Machines; m[0].Result != api.ResultFailed || m[1].Result != "" {
			s.t.Error(m)
		}
	})

	scenario(t, "it is newer than the drill", func(s *fakeSite) {
		s.must(s.set("shop", siteFile))
		s.must(s.drill())
		s.finish(api.ResultPassed)
		s.addVM("gw", "new")
		s.expectFailover(api.PlanFailoverRequest{PlanPoints: api.PlanPoints{Drilled: true}}, "db:start web:start new:blocked")
		s.refuses("no point was chosen", s.failover)
		s.expectFailover(api.PlanFailoverRequest{Selection: api.Selection{Machines: "gw/new"}}, "db:skip web:skip new:start")
	})
}

func TestFailoverStartsWhatWasRunning(t *testing.T) {
	type request = api.PlanFailoverRequest

	site := func(name string, test func(*fakeSite)) {
		scenario(t, name, func(s *fakeSite) {
			for name, stopped := range map[string]int64{
				"old":      time.Now().Add(-31 * time.Minute).UnixNano(),
				"template": 0,
				"ups":      time.Now().Add(-29 * time.Minute).UnixNano(),
			} {
				home := s.addVM("gw", name).Machine.Home
				home.Power, home.Stopped = api.PowerOff, stopped
			}

			s.addVM("gw", "erp")
			s.must(s.set("shop", "{name: shop, steps: [{others: all}]}"))
			time.Sleep(8 * time.Hour) // the rule does not depend on when somebody reacts
			test(s)
		})
	}

	site("by the rule, and then on request", func(s *fakeSite) {
		s.expectFailover(request{}, "erp:start old:define template:define ups:start")
		for _, g := range s.groups[2:] {
			if live := g.Machine.Live; live.Domain == "" || live.Running != slices.Contains([]string{"erp", "ups"}, g.Name) {
				s.t.Errorf("%s: %v", g.Name, live)
			}
			s.off, g.HeadTime = append(s.off, describe.UUID(g.Group)), time.Now().UnixNano()
		}
		s.expectFailover(request{Start: []string{"old"}}, "erp:start old:start template:keep ups:start")
	})

	site("overridden", func(s *fakeSite) {
		s.must(s.set("shop", "{name: shop, steps: [{machine: erp, start: never}, {machine: old, start: always}, {others: all}]}"))
		s.refuses("also left off", func() error { return s.failoverWith(request{Start: []string{"ups"}, LeaveOff: []string{"gw/ups"}}) })
		s.expectFailover(request{Start: []string{"template"}, LeaveOff: []string{"ups"}}, "erp:define old:start template:start ups:define")
	})

	site("at an earlier time", func(s *fakeSite) {
		s.expectFailover(request{PlanPoints: api.PlanPoints{Time: time.Now().Add(-24 * time.Hour)}}, "erp:start old:start template:define ups:start")
	})

	site("in a drill", func(s *fakeSite) {
		s.must(s.drillWith(api.DrillRequest{Selection: api.Selection{Hosts: "gw", Machines: "old"}}))
		for _, m := range s.plan().runs[0].Machines {
			if (m.Result == api.ResultSkipped) != (m.Group == "gw/template") || m.Point.Digest == "" {
				s.t.Errorf("%+v", m)
			}
		}
	})
}
