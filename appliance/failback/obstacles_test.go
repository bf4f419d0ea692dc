package failback

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// observed is a cluster in which one daemon may be down, and the nodes may be full.
type observed struct{ down, refusal string }

func (o observed) Absence(daemon Caller) string {
	if daemon.Name == o.down {
		return "is unreachable"
	}
	return ""
}

func (observed) Holder(string) string { return "dr" }

func (o observed) Refusal(string) string { return o.refusal }

func servedRecord() (*Record, *Machine) {
	m := &Machine{Facts: Facts{Name: "ds", Group: "ds", Home: "gw", Served: true}}
	return &Record{ID: "1", FailbackScope: api.FailbackScope{Machine: "ds"}, Node: "p1", Machines: []*Machine{m}}, m
}

// advanceWithout does all tasks that the other daemons can do, and at most limit of them.
func advanceWithout(r *Record, down string, limit int, now time.Time) {
	m := r.Machines[0]
	for progressed := true; progressed; {
		progressed = false
		for _, role := range roles {
			t, daemon := r.due(m, role, now), r.daemon(m, role)
			if limit > 0 && t != nil && t.name != Follow && daemon.Name != down {
				r.apply(daemon, Update{Group: m.Group, Task: t.name, Result: &Result{Protector: "dr"}}, now)
				r.advance(now)
				progressed = true
				limit--
			}
		}
	}
}

// Each daemon is lost after each task, with and without a cancellation. The failback then ends, or
// its first line names that daemon.
func TestLostDaemonIsNamedAtEveryStep(t *testing.T) {
	now := time.Now()
	for _, down := range []string{"p1", "gw", "dr"} {
		for step := range 2 * len(forward) {
			r, _ := servedRecord()
			advanceWithout(r, "", step/2, now)
			if step%2 == 1 {
				_ = r.requestCancel(node, now) // it is refused after the switch
			}

			advanceWithout(r, down, 100, now)
			run := r.describe(node, now, observed{down: down})
			named := strings.Contains(run.Text(), down+" is unreachable") && strings.Contains(run.Advice(), "weir failback ds --")
			awaited := len(run.WaitsFor) == 1 && run.WaitsFor[0] == down
			if unfinished := run.Ended.IsZero(); unfinished != (named || awaited) {
				t.Errorf("without %s after step %d: %s\n%s", down, step, run.Text(), run.Advice())
			}
		}
	}
}

func TestHeadlineOfAHeldFailback(t *testing.T) {
	now := time.Now()
	hosts := api.Advise(fmt.Errorf("%w: volume ds is attached by kvm1", api.ErrConflict), "detach it")
	for _, c := range []struct {
		observed
		err          error
		text, advice string
		health       string
	}{
		{observed{}, nil, "held; the volumes at home are kept up to date", "", api.HealthOK},
		{observed{down: "dr"}, nil, "held up after the copy: gateway dr is unreachable", "weir failback ds --lost", api.HealthDegraded},
		{observed{refusal: "the nodes are full\nfree space"}, nil, "held up after the copy: the nodes are full", "free space", api.HealthDegraded},
		{observed{}, errors.New("no space"), "held up after the copy: gateway gw: no space", "--status", api.HealthDegraded},
		{observed{}, WaitForHosts(hosts), "held; it waits for hosts to detach: gateway gw: volume ds is attached by kvm1", "detach it", api.HealthOK},
	} {
		r, _ := servedRecord()
		r.Hold = true
		advanceWithout(r, "", 100, now)
		follow := &attempt{order: Order{Task: Follow}, update: Update{Group: "ds", Task: Follow}}
		NewAgent(nil, nil).finish(follow, Result{}, c.err)
		r.apply(Caller{Name: "gw"}, follow.update, now)
		run := r.describe(node, now, c.observed)
		if run.Text() != c.text || !strings.HasSuffix(run.Advice(), c.advice) || run.Health().State != c.health {
			t.Errorf("%s\n%s\n%+v\nwant %s", run.Text(), run.Advice(), run.Health(), c.text)
		}
	}
}

// The advice for a start that keeps failing is the way back to the standby site, and the health
// gives it only once.
func TestStalledStartLeadsWithTheWayOut(t *testing.T) {
	cancel := api.Step("start it at the standby site again", "weir failback web --cancel")
	run := api.FailbackRun{
		FailbackScope: api.FailbackScope{Machine: "web"},
		Stage:         api.StageStarting,
		Action:        cancel,
		Machines:      []api.FailbackMachine{{Name: "web", Error: "gateway gw: QEMU has failed"}},
	}
	if run.Advice() != cancel || run.Health().Action != cancel {
		t.Errorf("the advice is %q, and that of the health %q", run.Advice(), run.Health().Action)
	}
}

// Before the switch, the failback ends without the lost gateway. Only the home gateway can declare
// that.
func TestDeclareLostAtEveryStep(t *testing.T) {
	now := time.Now()
	for step := range len(forward) {
		r, m := servedRecord()
		advanceWithout(r, "", step, now)
		switched := !r.Switched.IsZero()
		if _ = r.declareLost(Caller{Name: "dr"}, []string{"ds"}); m.Lost {
			t.Fatal("another gateway has declared the loss")
		}
		err := r.declareLost(Caller{Name: "gw"}, []string{"ds"})
		advanceWithout(r, "dr", 100, now)
		if switched != errors.Is(err, api.ErrConflict) || switched == (r.stage() == api.StageCanceled) {
			t.Errorf("after step %d, the stage is %s: %v", step, r.stage(), err)
		}
	}
}

func TestStoredRecordWithALostGateway(t *testing.T) {
	text, _ := os.ReadFile("testdata/lost-0.7.0.json")
	all, err := decode(string(text))
	if err != nil || len(all) != 1 || !all[0].Machines[0].Activity[AtStandby].Waits {
		t.Fatalf("%+v, %v", all, err)
	}
	all[0].advance(time.Now())
	if orders := all.state(Caller{Name: "gw2"}, nil).Orders; all[0].Ended.IsZero() || len(orders) != 1 || orders[0].Task != Resume {
		t.Errorf("the record is %+v, and the lost gateway would get the orders %+v", all[0], orders)
	}
}
