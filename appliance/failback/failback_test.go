package failback

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

// sweep runs a failback once for each effect, or for a sample in the quick tier, and calls disturb
// before or after that effect.
func sweep(t *testing.T, disturb func(*sites) (crash bool)) map[string]int {
	outcomes, stride := map[string]int{}, 1
	if testing.Short() {
		stride = 13
	}

	for at, reached := 3, true; reached && !t.Failed(); at += stride {
		synctest.Test(t, func(t *testing.T) {
			s := newSites(t, func(s *sites, n int) bool { return n == at && disturb(s) })
			s.begin("first", shop)
			s.authorize("gw1", "gw2")
			outcomes[s.awaitEnd().Stage]++
			s.locked(func() { reached = s.effects > at })
		})
		testenv.Progress(t, "step %d", at)
	}

	t.Log(outcomes)
	return outcomes
}

func TestCrashAtEveryStep(t *testing.T) {
	if outcomes := sweep(t, func(*sites) bool { return true }); outcomes[api.StageCanceled] > 0 {
		t.Error("a crash has canceled a failback")
	}
}

func TestCancelAtEveryStep(t *testing.T) {
	outcomes := sweep(t, func(s *sites) bool {
		go func() {
			_, err := s.coordinator.Exchange(s.t.Context(), Caller{Name: "gw1"}, Report{Cancel: "first"})
			s.expect((err == nil) == (s.run().Reason != ""), "the cancellation returned %v at the stage %s", err, s.run().Stage)
		}()
		return false
	})
	if outcomes[api.StageCanceled] == 0 || outcomes[api.StageDone] == 0 {
		t.Error("the cancellations were not on both sides of the switch")
	}
}

// expectWaiting checks that the machines keep running, and that the failback names the next
// command.
func (s *sites) expectWaiting(stage, where string) {
	s.t.Helper()
	time.Sleep(15 * time.Second)
	run := s.run()
	s.expect(run.Stage == stage && (where == "" && run.Action == "" || strings.HasSuffix(run.Action, where+":\n  weir failback --plan shop")), "%s: %s", run.Stage, run.Action)
	s.locked(func() { s.expect(s.vms["db"].away && s.vms["web"].away, "a machine was shut down") })
}

func TestNextCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, held := newSites(t, nil), shop
		s.locked(func() { s.manual = true })
		held.Hold = true
		s.begin("first", held)
		s.expectWaiting(api.StageWaiting, "run on dr, gw1 and gw2")
		s.authorize("dr", "gw1")
		s.expectWaiting(api.StageWaiting, "run on gw2")
		s.locked(func() { s.expect(!s.vms["web"].saved && s.vms["db"].saved, "only db is authorized") })
		s.authorize("gw2")
		s.expectWaiting(api.StageHeld, "run on p1")

		// A new failback needs a new authorization, and still knows the saved writes.
		s.coordinator.Exchange(t.Context(), node, Report{Cancel: "first"})
		s.awaitEnd()
		s.begin("second", held)
		s.expectWaiting(api.StageWaiting, "run on dr, gw1 and gw2")
		s.authorize("dr", "gw1", "gw2")
		s.expectWaiting(api.StageHeld, "run on p1")

		// The downtime does not begin while a home host is unreachable.
		s.locked(func() { s.lost["gw1"] = true })
		s.begin("", shop)
		s.expectWaiting(api.StageCopying, "")
		s.expect(s.coordinator.Runs()[0].Ended.IsZero(), "the failback counts as ended")
		s.locked(func() { s.lost["gw1"] = false })
		run := s.awaitEnd()
		s.expect(run.Stage == api.StageDone && slices.Equal(run.Machines[0].Unsent.Files, []string{"first"}) && !s.coordinator.Runs()[0].Ended.IsZero(), "%+v", run)
	})
}

func TestGuestThatDoesNotShutDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, nil)
		s.locked(func() { s.vms["db"].deaf = true })
		s.begin("first", shop)
		s.authorize("gw1", "gw2")
		time.Sleep(15 * time.Second)
		s.coordinator.update(t.Context(), func(all *records, now time.Time) error {
			(*all)[0].advance(now.Add(patience))
			return nil
		})
		run := s.awaitEnd()
		s.expect(strings.Contains(run.Reason, "machine db, gateway dr was still waiting for the guest"), "%+v", run)
	})
}

// TestOrdersNeedAPermit gives a home gateway every order before its authorization, out of turn, and
// after the end.
func TestOrdersNeedAPermit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, nil)
		expectNoEffect := func(when string, except ...Task) {
			synctest.Wait()

			before := s.effects
			for _, task := range slices.Concat(forward, backward, retreatTasks) {
				for _, role := range roles {
					if !slices.Contains(except, task.name) {
						s.gateways["gw1"].Execute(t.Context(), Order{
							Failback: "first",
							Role:     role,
							Task:     task.name,
							Facts:    Facts{Group: "db"},
						}, nil)
					}
					s.expect(s.effects == before, "%s, the order %s for %s has had an effect", when, task.name, role)
				}
			}
		}

		expectNoEffect("without a permit")
		s.gateways["gw1"].Permit(Order{Failback: "other", Role: AtHome, Facts: Facts{Group: "db"}}, Domain{})
		expectNoEffect("with the permit of another failback")
		s.begin("first", shop)
		s.authorize("gw1", "gw2")
		expectNoEffect("before the unsent writes are saved", Save, Withdraw)
		s.awaitEnd()
		expectNoEffect("after the end")
	})
}

func TestGatewaysReportOnlyTheirOwnTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, nil)
		s.begin("first", shop)
		s.expectWaiting(api.StageWaiting, "run on gw1 and gw2")
		before := s.coordinator.Store.Cached()

		var claims Report
		for _, task := range forward {
			claims.Updates = append(claims.Updates, Update{
				Failback: "first",
				Group:    "db",
				Task:     task.name,
				Result:   &Result{},
			})
		}

		for name, machines := range map[string]int{"gw2": 1, "dr": 2, "p1": 0, "stranger": 0} {
			if claims.Cancel = ""; machines == 0 {
				claims.Cancel = "first"
			}
			state, err := s.coordinator.Exchange(t.Context(), Caller{Name: name}, claims)
			s.expect(err == nil && len(state.Orders) == machines && !strings.Contains(fmt.Sprintf("%+v", state), "Clone:c"), "gateway %s sees %+v, %v", name, state, err)
			s.expect(s.coordinator.Store.Cached() == before, "gateway %s has changed the record", name)
		}

		err := s.coordinator.Begin(t.Context(), api.FailbackRequest{}, func() (*Record, error) { return &Record{Machines: []*Machine{{Facts: Facts{Group: "db"}}}}, nil })
		s.expect(errors.Is(err, api.ErrConflict), "a second failback of db: %v", err)
	})
}

func storedRecord(t testing.TB) string {
	text, err := os.ReadFile("testdata/failbacks-0.4.0.json")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestStoredRecord(t *testing.T) {
	all, err := decode(storedRecord(t))
	if err != nil {
		t.Fatal(err)
	}
	if o := all.state(Caller{Name: "gw1"}, nil).Orders; len(o) != 1 || o[0].Task != Finish || o[0].Last.End != 7 || !o[0].Running || o[0].Unsent.Bytes != 4096 {
		t.Errorf("orders %+v", o)
	}
}

func FuzzRecord(f *testing.F) {
	f.Add(storedRecord(f))
	f.Add(`[{"machines":[null]}]`)
	f.Fuzz(func(_ *testing.T, document string) {
		all, _ := decode(document)
		for _, r := range all {
			r.advance(time.Now())
		}
		all.state(node, nil)
	})
}

func TestPreflightKeepsMachinesRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, nil)
		s.locked(func() { s.vms["db"].unfit = true })
		s.begin("first", shop)
		s.authorize("gw1", "gw2")
		s.expectWaiting(api.StageCopying, "")
		s.coordinator.update(t.Context(), func(all *records, now time.Time) error {
			(*all)[0].advance(now.Add(patience)) // web must catch up again
			return nil
		})
		s.locked(func() { s.vms["db"].unfit = false })
		s.expect(s.awaitEnd().Stage == api.StageDone && s.vms["web"].rechecks == 1, "%+v", s.run())
	})
}

func TestRepeatedRequestWithOtherHosts(t *testing.T) {
	r := Record{Machines: []*Machine{{Facts: Facts{Home: "gw3"}, Replaces: "gw1"}, {Facts: Facts{Home: "gw2"}}}}
	for to, same := range map[string]bool{
		"":            true,
		"gw1=gw3":     true,
		"gw2 gw1=gw3": true,
		"gw3":         false,
		"gw2=gw3":     false,
		"gw1=gw2":     false,
		"gw1=gw4":     false,
	} {
		if err := r.repeat(api.FailbackRequest{To: strings.Fields(to)}); (err == nil) != same {
			t.Errorf("--to %s: %v", to, err)
		}
	}
}
