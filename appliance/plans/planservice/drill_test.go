package planservice

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestDrillRun(t *testing.T) {
	scenario(t, "refusals", func(s *fakeSite) {
		s.refuses("at most 7 days", func() error { return s.drillWith(api.DrillRequest{Keep: keepMax + 1}) })
		s.must(s.failover())
		s.refuses("has not finished", s.drill)
		s.service.proc.Config.Hypervisors = nil
		s.refuses("no hypervisor", s.drill)
	})

	scenario(t, "runs on a clone", func(s *fakeSite) {
		s.must(s.drill())
		s.begin()
		if p, err := s.prepare(); err != nil || p.Disks["db"].Kind != hostconfig.NBD || len(s.failedOver) > 0 {
			s.t.Fatal(p, err, s.failedOver)
		}
		s.clones[0].Error = "damaged"
		s.refuses("damaged", s.prepareErr)
		s.service.proc.SetAddresses(func(a *api.Addresses) { a.NBDListeners = "" })
		s.refuses("serves no clones", s.prepareErr)
	})

	scenario(t, "point is replaced", func(s *fakeSite) {
		s.must(s.drill())
		s.db.Head.Digest[0]++
		s.refuses("has been replaced", s.prepareErr)
	})

	scenario(t, "stop overtakes a record", func(s *fakeSite) {
		s.must(s.drill())
		w := s.worker()
		w.record.Machines[0].Phase, s.beforeChange = api.MachinePreparing, func() { s.must(s.stop()) }
		if err := w.Save(s.t.Context(), w.record.Run); !errors.Is(err, errStopped) {
			s.t.Error(err)
		}
	})

	scenario(t, "space limit", func(s *fakeSite) {
		s.must(errors.Join(s.drill(), s.prepareErr()))
		r := s.plan().runs[0]
		for excess := range 2 {
			s.clones[0].OwnBytes = r.DrillSpace + int64(excess)
			if s.must(s.service.limitSpace(s.t.Context(), r)); len(s.plan().Stops) != excess {
				s.t.Errorf("%d bytes over the limit: %v", excess, s.plan().Stops)
			}
		}
	})

	scenario(t, "pins", func(s *fakeSite) {
		s.pins = []*rpc.Pin{{
			Id:    s.db.Group,
			Owner: "node/p1",
			Note:  "clone c",
		}, {
			Id:    s.web.Group,
			Owner: "gateway/gw",
			Note:  pinNote,
		}}

		s.must(s.drill())
		s.finish(api.ResultPassed)
		s.must(s.drill())
		s.begin()
		s.service.tidy(s.t.Context())

		during := len(s.pins)
		if s.finish(api.ResultFailed); during != 6 || len(s.pins) != 4 {
			s.t.Errorf("%d pins during the second drill, and %d after it", during, len(s.pins))
		}
	})
}

func TestSchedule(t *testing.T) {
	for name, setUp := range map[string]func(*fakeSite){
		"due":             func(*fakeSite) {},
		"failed over":     func(s *fakeSite) { s.fence(s.db, s.db.Head) },
		"another node":    func(s *fakeSite) { s.service.proc.CertName = "p2" },
		"move is waiting": func(s *fakeSite) { s.beginMove() },
		"another plan runs": func(s *fakeSite) {
			s.addGroup("mail")
			s.must(s.set("mail", "name: mail\non: kvm1\nsteps:\n  - - {group: gw/mail}\n"))
			s.must(s.drillWith(api.DrillRequest{Plan: "mail"}))
		},
	} {
		scenario(t, name, func(s *fakeSite) {
			time.Sleep(25 * time.Hour)
			s.must(s.set("shop", shopFile)) // an edit does not postpone the drill
			setUp(s)
			s.service.runSchedules(s.t.Context())
			if started := s.plan().newest(func(r *runRecord) bool { return r.Scheduled }) != nil; started != (name == "due") {
				s.t.Errorf("started: %t", started)
			}
		})
	}
}

func TestDrillStopsAtTheReserve(t *testing.T) {
	full := reserve.Space{Size: 300 << 20, Free: 100 << 20}
	scenario(t, "before", func(s *fakeSite) {
		s.space = full
		s.refuses("must stay free", s.drill)
		time.Sleep(25 * time.Hour)
		s.service.runSchedules(s.t.Context())
		if r := s.plan().runs[0]; r.Result != api.ResultFailed {
			s.t.Error(r)
		}
	})

	scenario(t, "during", func(s *fakeSite) {
		s.must(s.drill())
		s.space = full
		r := s.plan().runs[0]
		s.must(s.service.limitSpace(s.t.Context(), r))
		if why := s.plan().Stops[r.ID]; !strings.Contains(why.Reason, "must stay free") {
			s.t.Error(why)
		}
	})
}

func TestReportNamesLostRanges(t *testing.T) {
	for kind, start := range map[string]func(*fakeSite) error{"drill": (*fakeSite).drill, "failover": (*fakeSite).failover} {
		scenario(t, kind, func(s *fakeSite) {
			s.lost = api.VolumeRanges{{Volume: "db", Off: 8192, Len: 4096}}
			s.must(start(s))
			s.begin()
			for i := range s.failedOver {
				s.failedOver[i].LostRanges = s.lost
			}
			if p, err := s.prepare(); err != nil || !strings.Contains(fmt.Sprint(p.Warnings), "4096 bytes at 8192 of volume db") {
				s.t.Error(p.Warnings, err)
			}
		})
	}
}
