package failback

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

// failStart runs a failback until a machine cannot start at home.
func (s *sites) failStart(machine string) {
	s.locked(func() { s.vms[machine].broken = true })
	s.begin("first", shop)
	s.authorize("gw1", "gw2")
	s.awaitAction(" --cancel")
}

func (s *sites) awaitAction(flags string) {
	s.t.Helper()
	for began := time.Now(); !strings.HasSuffix(s.run().Action, shop.Command()+flags); time.Sleep(time.Second) {
		if time.Since(began) > 2*silenceGrace {
			s.t.Fatalf("the failback does not advise%s: %+v", flags, s.run())
		}
	}
}

func (s *sites) cancel() {
	err := retry(func() error {
		_, err := s.coordinator.Exchange(s.t.Context(), node, Report{Cancel: "first"})
		return err
	})
	s.expect(err == nil, "canceling: %v", err)
}

//weir:extra
func TestRetreatWithCrashes(t *testing.T) {
	for offset, reached := 1, true; reached && !t.Failed(); offset++ {
		testenv.Progress(t, "step %d", offset)
		synctest.Test(t, func(t *testing.T) {
			var at int
			s := newSites(t, func(_ *sites, n int) bool { return n == at })
			s.failStart("db")
			s.locked(func() { at = s.effects + offset })
			s.cancel()
			s.expect(s.awaitEnd().Stage == api.StageCanceled, "%+v", s.run())
			s.locked(func() { reached = s.effects > at })
		})
	}
}

func TestRetreatFromALostHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, nil)
		s.failStart("web")
		s.locked(func() { s.lost["gw2"] = true })
		s.cancel()
		s.awaitAction(" --cancel --force")
		s.locked(func() { s.expect(!s.vms["web"].away, "web has started without the confirmation") })
		s.expect(s.coordinator.Abandon(t.Context(), "first") == nil, "the forced cancellation has failed")
		s.expect(strings.HasSuffix(s.awaitEnd().Reason, ": web") && s.vms["db"].home && s.vms["web"].away, "%+v", s.run())
	})
}

func TestMachineThatHasStartedDoesNotRetreat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, nil)
		s.failStart("web")
		s.locked(func() { s.vms["web"].home = true })
		s.cancel()
		s.locked(func() { s.vms["web"].broken = false })
		s.expect(s.awaitEnd().Stage == api.StageDone, "%+v", s.run())
	})
}

func TestNoOrderAfterReclaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, held := newSites(t, nil), shop
		held.Hold = true
		s.begin("first", held)
		s.authorize("gw1", "gw2")
		s.expectWaiting(api.StageHeld, "run on p1")

		p, _ := s.gateways["gw1"].Permits.Load("db")
		s.gateways["gw1"].Reclaim(t.Context(), p, func(context.Context) error {
			s.locked(func() { s.vms["db"].saved = false }) // a further Sync fails the test
			return nil
		})

		s.begin("", shop)
		s.expectWaiting(api.StageCopying, "")
		s.expect(strings.HasSuffix(s.run().Machines[0].Error, "--cancel"), "%+v", s.run())
		s.cancel()
		s.awaitEnd()
	})
}
