package failback

import (
	"errors"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// failLong makes the present errors older than leaveOutAfter.
func (s *sites) failLong() {
	s.coordinator.update(s.t.Context(), func(all *records, _ time.Time) error {
		for _, m := range (*all)[0].Machines {
			if !m.Failing.IsZero() {
				m.Failing = m.Failing.Add(-leaveOutAfter)
			}
		}
		return nil
	})
}

func TestMachineThatCannotReturn(t *testing.T) {
	for _, cause := range []string{"preflight", "refusal", "earlier step"} {
		synctest.Test(t, func(t *testing.T) {
			s := newSites(t, nil)
			s.locked(func() { s.vms["db"].unfit, s.vms["web"].unfit = cause == "earlier step", cause != "earlier step" })
			s.begin("first", shop)

			if s.authorize("gw1"); cause == "refusal" {
				s.gateways["gw2"].Refuse(s.state(Caller{Name: "gw2"}).Orders[0], errors.New("no space"))
			} else {
				s.authorize("gw2")
			}

			s.expectWaiting(api.StageCopying, "")
			if s.failLong(); cause == "earlier step" {
				s.expectWaiting(api.StageCopying, "")
				return
			}

			time.Sleep(15 * time.Second)
			run := s.run()
			s.locked(func() {
				s.expect(run.Stage == api.StageDone && slices.Equal(run.LeftOut(), []string{"web"}) && s.vms["db"].home && s.vms["web"].away, "%s: %+v", cause, run)
				s.expect(!s.permits["gw2web"].Open() && !s.permits["drweb"].Open(), "%s: %+v", cause, s.permits)
			})
		})
	}
}

func TestRepeatedRequestAddsMachines(t *testing.T) {
	for _, c := range []struct {
		record   Record
		only     string
		machines int
		err      error
	}{
		{Record{}, "", 2, nil},
		{Record{Partial: true}, "", 1, nil},
		{Record{Partial: true}, "db", 2, nil},
		{Record{Stopping: time.Now()}, "", 1, nil},
		{Record{Stopping: time.Now()}, "db", 1, api.ErrConflict},
	} {
		r, web := &c.record, &Machine{Facts: Facts{Group: "web"}, Step: 2}
		r.Machines = []*Machine{web}
		err := records{r}.extend(r, api.FailbackRequest{Selection: api.Selection{Machines: c.only}}, func() (*Record, error) {
			return &Record{Machines: []*Machine{{Facts: Facts{Group: "db"}, Step: 1}, {Facts: web.Facts}}}, nil
		})
		if !errors.Is(err, c.err) || len(r.Machines) != c.machines || r.Machines[c.machines-1] != web {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestStoredRecordWithAMachineLeftOut(t *testing.T) {
	text, _ := os.ReadFile("testdata/left-out-0.5.0.json")
	all, err := decode(string(text))
	if s := all.state(Caller{Name: "gw2"}, nil); err != nil || len(s.Orders) != 1 || s.Orders[0].Task != Withdraw || len(s.Runs[0].LeftOut()) != 1 || !all[0].Partial {
		t.Errorf("%+v, %v", s, err)
	}
}
