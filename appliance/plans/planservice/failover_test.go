package planservice

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
)

var errInjected = errors.New("injected failure")

func failoverAt(point string) api.PlanFailoverRequest {
	return api.PlanFailoverRequest{PlanPoints: api.PlanPoints{At: point}}
}

func TestFailoverRefusals(t *testing.T) {
	type request = api.PlanFailoverRequest
	running := func(s *fakeSite) { s.must(s.failover()) }
	done := func(s *fakeSite) { running(s); s.finish(api.ResultPassed) }
	drilled := request{PlanPoints: api.PlanPoints{Drilled: true}}
	for _, c := range []struct {
		name  string
		setUp func(*fakeSite)
		in    request
		want  string
	}{
		{"at a gateway", func(s *fakeSite) { s.service.proc.Role = api.RoleGateway }, request{}, "kept at the provider"},
		{"removed node", func(s *fakeSite) { s.down = errInjected }, request{}, "injected"},
		{"gateway online", func(s *fakeSite) { s.web.Contact.State = api.GatewayHeard }, request{}, "not known to be gone"},
		{"dry run fails", func(s *fakeSite) { s.must(s.drill()); s.failoverErr = errInjected }, request{}, "injected"},
		{"no hypervisor", func(s *fakeSite) { s.service.proc.Config.Hypervisors = nil }, request{}, "no hypervisor kvm1"},
		{"group is gone", func(s *fakeSite) { s.groups = s.groups[1:] }, request{Skip: []string{"gw/web"}}, "no longer has the group"},
		{"unknown group skipped", nil, request{Skip: []string{"db"}}, `group "db"`},
		{"all skipped", nil, request{Skip: []string{"gw/db", "gw/web"}}, "every group"},
		{"unknown point", nil, failoverAt("typo"), "no such point"},
		{"snapshot named like a time", func(s *fakeSite) { s.points[1].Name = "14:00" }, request{PlanPoints: api.PlanPoints{At: "14:00", Time: time.Unix(15, 0)}}, "also the name"},
		{"drilled and a time", nil, request{PlanPoints: api.PlanPoints{Drilled: true, At: "good"}}, "either"},
		{"no passed drill", func(s *fakeSite) { s.must(s.drill()); s.finish(api.ResultFailed) }, drilled, "no drill"},
		{"group was not drilled", func(s *fakeSite) {
			s.must(s.drill())
			s.finish(api.ResultPassed)
			s.addGroup("new")
			s.must(s.set("shop", shopFile+"  - - {group: gw/new}\n"))
		}, request{PlanPoints: drilled.PlanPoints, Selection: api.Selection{Machines: "gw/new"}}, "not part of drill"},
		{"running to another point", running, request{PlanPoints: api.PlanPoints{At: "good"}, Force: true}, "has not finished"},
		{"running at another node", func(s *fakeSite) { running(s); s.service.proc.CertName = "p2" }, request{}, "may already have started"},
		{"done to another point", done, failoverAt("good"), "may already have started"},
		{"skipped group has no point", func(s *fakeSite) {
			s.must(s.failoverWith(request{PlanPoints: api.PlanPoints{At: "good"}, Skip: []string{"gw/web"}}))
			s.finish(api.ResultPassed)
		}, request{}, "no point was chosen"},
	} {
		scenario(t, c.name, func(s *fakeSite) {
			if c.setUp != nil {
				c.setUp(s)
			}
			s.refuses(c.want, func() error { return s.failoverWith(c.in) })
		})
	}
}

func TestFailoverRun(t *testing.T) {
	scenario(t, "chosen points are pinned and fenced", func(s *fakeSite) {
		s.must(s.failoverWith(failoverAt("good")))
		s.begin()
		if len(s.failedOver) != 2 || s.failedOver[0].Point.End != 10 || len(s.pins) != 2 {
			s.t.Error(s.failedOver, s.pins)
		}
	})

	scenario(t, "repeated", func(s *fakeSite) {
		s.must(s.failover())
		s.must(s.failover())
		s.finish(api.ResultPassed)
		s.must(s.failover())
		if p := s.plan(); p.Starts != 1 {
			s.t.Errorf("%d starts", p.Starts)
		}
	})

	scenario(t, "second disaster", func(s *fakeSite) {
		s.must(s.failover())
		s.finish(api.ResultPassed)
		s.db.Gateway, s.db.Term, s.web.Gateway, s.web.Term = nil, 3, nil, 3
		s.must(s.failover())
		if len(s.plan().runs) != 2 {
			s.t.Error("the report of the first failover is returned")
		}
	})

	scenario(t, "skipped group is fenced later", func(s *fakeSite) {
		s.must(s.failoverWith(api.PlanFailoverRequest{Skip: []string{"gw/web"}}))
		s.finish(api.ResultPassed)
		early := describe.HasLeft(s.web)
		s.must(s.failover())
		if s.begin(); early || !describe.HasLeft(s.web) {
			s.t.Error(early, s.web)
		}
	})

	scenario(t, "gateway returns", func(s *fakeSite) {
		s.must(s.failover())
		s.db.Contact.State = api.GatewayHeard
		if r := s.begin().record; r.Result != api.ResultFailed || len(s.failedOver) > 0 {
			s.t.Error(r)
		}
	})

	scenario(t, "restart between two fences", func(s *fakeSite) {
		s.must(s.failover())
		s.fence(s.db, s.db.Head)
		s.web.Contact.State = api.GatewayUnknown
		if s.begin(); !describe.HasLeft(s.web) {
			s.t.Error("half of the application is failed over")
		}
	})

	scenario(t, "election", func(s *fakeSite) {
		s.must(s.failover())
		s.failoverErr = api.ErrUnavailable
		s.refuses(api.ErrUnavailable.Error(), func() error { return s.worker().begin(s.t.Context()) })
	})

	scenario(t, "group is at another point", func(s *fakeSite) {
		s.must(s.failoverWith(failoverAt("good")))
		s.fence(s.db, s.db.Head)
		if m := s.begin().record.Machines; m[0].Result != api.ResultFailed || m[1].Result != "" {
			s.t.Error(m)
		}
	})

	scenario(t, "disks are not released", func(s *fakeSite) {
		s.must(s.failover())
		s.fence(s.db, s.db.Head)
		s.failedOver[0].State = api.FailoverFenced
		if m := s.begin().record.Machines[0]; m.Result != api.ResultFailed {
			s.t.Error(m)
		}
	})

	scenario(t, "taken back before the start", func(s *fakeSite) {
		s.must(s.failover())
		s.begin()
		s.failedOver[0].State = api.FailoverStandby
		s.refuses("no longer failed over", s.prepareErr)
	})

	scenario(t, "disk on another node", func(s *fakeSite) {
		s.must(s.failover())
		s.begin()
		s.failedOver[0].Disks = []api.Disk{{Kind: "raw", Node: "p2"}}
		s.refuses("is on node p2", s.prepareErr)
	})

	scenario(t, "ends drills", func(s *fakeSite) {
		s.addGroup("mail")
		s.must(s.set("mail", "name: mail\non: kvm1\nsteps:\n  - - {group: gw/mail}\n"))
		s.must(errors.Join(s.drillWith(api.DrillRequest{Plan: "mail"}), s.drill(), s.failover()))
		own := len(s.plan().Stops)
		s.begin()
		if mail, _ := s.service.store.get(s.t.Context(), "mail"); own != 1 || len(mail.Stops) != 1 {
			s.t.Error(own, mail.Stops)
		}
	})

	scenario(t, "ends only with force", func(s *fakeSite) {
		s.must(s.failover())
		s.refuses("has not finished", s.stop)
		s.refuses("has not finished", func() error { return s.service.DeletePlan(s.t.Context(), "shop", false) })
		w := s.worker()
		s.must(s.service.DeletePlan(s.t.Context(), "shop", true))
		s.refuses(errStopped.Error(), func() error { return w.Save(s.t.Context(), w.record.Run) })
	})

	scenario(t, "only its own node executes it", func(s *fakeSite) {
		s.must(s.failover())
		s.service.proc.CertName = "p2"
		ctx, cancel := context.WithTimeout(s.t.Context(), 3*tick)
		defer cancel()
		if s.service.supervise(ctx); len(s.failedOver) > 0 {
			s.t.Error(s.failedOver)
		}
	})
}
