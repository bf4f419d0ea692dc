package runreport

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

var start = time.Date(2026, 3, 1, 2, 0, 5, 0, time.UTC)

func failedDrill() api.Run {
	at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	return api.Run{
		RunSummary: api.RunSummary{
			ID:               "0a1b2c3d",
			Plan:             "shop",
			Kind:             api.RunDrill,
			Node:             "p1",
			State:            api.RunDone,
			Result:           api.ResultFailed,
			Started:          start,
			Ended:            at(400),
			ObjectiveSeconds: 300,
		},
		Machines: []api.RunMachine{{
			PlanMachine: api.PlanMachine{Group: "gw1/db", Step: 1, Hypervisor: "kvm1"},
			Point:       api.Point{End: 17, Time: at(-4)},
			Domain:      "drill-db",
			Result:      api.ResultFailed,
			Explanation: "It is broken.",
			Started:     at(1),
			Ended:       at(400),
			BytesRead:   18 << 20,
			Screenshot:  true,
			Results: []api.CheckResult{{
				Check:        "agent",
				Passed:       true,
				AfterSeconds: 7.25,
			}, {Check: "run true", Detail: "<script>"}},
			Outside: []string{"10.0.20.9:6379"},
		}, {
			PlanMachine: api.PlanMachine{Group: "gw1/wiki", Step: 1, Optional: true},
			Result:      api.ResultStarted,
			Started:     at(1),
			Ended:       at(2),
		}},
	}
}

func TestText(t *testing.T) {
	var got strings.Builder
	if err := Text(&got, failedDrill()); err != nil {
		t.Fatal(err)
	}

	want := `Drill 0a1b2c3d of plan shop: FAILED after 6m40s
  Started:          ` + timestamp(start) + ` at node p1
  Objective:        5m0s, MISSED by 1m40s
  Machines:         removed, with their clones

gw1/db: FAILED after 6m39s
  Cause:            It is broken.
  Step:             1
  Recovery point:   ` + timestamp(start.Add(-4*time.Second)) + ` (sequence 17)
  Domain:           drill-db on kvm1
  Check:            agent: passed after 7.2s
  Check:            run true: FAILED (<script>)
  Read from disks:  18 MiB
  Outside the plan: 10.0.20.9:6379

gw1/wiki: started, but it has no checks (optional)
  Step:             1
`
	if got.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &got, want)
	}
}

func TestHTML(t *testing.T) {
	var page strings.Builder
	if err := HTML(&page, failedDrill(), func(group string) []byte { return []byte(group) }); err != nil {
		t.Fatal(err)
	}

	for text, want := range map[string]int{
		`src="data:image/png;base64,Z3cxL2Ri"`: 1,
		"src=":                                 1,
		"href=":                                0,
		"<script":                              0,
		"&lt;script&gt;":                       1,
		`<span class="failed">FAILED after`:    2,
	} {
		if got := strings.Count(page.String(), text); got != want {
			t.Errorf("%q occurs %d times, want %d", text, got, want)
		}
	}

	if t.Failed() {
		t.Log(&page)
	}
}
