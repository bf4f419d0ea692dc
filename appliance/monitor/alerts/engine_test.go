package alerts

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/rules"
	"github.com/weirstor/weir/appliance/config"
)

var start = time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)

func mustRules(t interface{ Fatal(...any) }, c config.Alerts, rpo time.Duration) []Rule {
	r, err := Rules(c, rpo)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestAlertLife(t *testing.T) {
	e := NewEngine([]Rule{{Rule: rules.Rule{Name: "r", Limit: 10, For: 30 * time.Second}, Clear: 9}})
	at := func(seconds int, value float64) string {
		var out []string
		for _, c := range e.Step(start.Add(time.Duration(seconds)*time.Second), []Observation{{
			Rule:    "r",
			Subject: "s",
			Value:   value,
		}}) {
			out = append(out, c.Status)
		}
		return strings.Join(out, ",")
	}

	for _, step := range []struct {
		at    int
		value float64
		want  string
	}{
		{0, 10, ""}, {5, 11, ""}, {30, 11, ""}, {34, 11, ""}, {35, 11, "firing"}, {40, 12, ""},
		{45, 9.5, ""}, {100, 9.5, ""}, {200, 9.5, ""}, // between clear and limit, it keeps firing
		{210, 9, ""}, {260, 9, ""}, {265, 9.2, ""}, // not long enough
		{300, 8, ""}, {359, 8, ""}, {360, 8, "resolved"}, {400, 8, ""},
		{500, 11, ""}, {510, 10, ""}, {520, 11, ""}, {540, 11, ""}, {551, 11, "firing"}, // a value below the limit restarts the wait
	} {
		if got := at(step.at, step.value); got != step.want {
			t.Errorf("at %d s with %v: %q, want %q", step.at, step.value, got, step.want)
		}
	}

	if got := e.Alerts(); len(got) != 2 || !got[0].Firing() || got[1].Firing() || !got[1].Ended.Equal(start.Add(360*time.Second)) {
		t.Errorf("%+v", got)
	}
	if c := e.Step(start.Add(600*time.Second), nil); len(c) != 0 {
		t.Errorf("%+v", c)
	}
	if c := e.Step(start.Add(660*time.Second), nil); len(c) != 1 || c[0].Status != StatusResolved {
		t.Errorf("a subject that is gone: %+v", c)
	}
}

// TestChangesAlternate: whatever values come, each subject's changes are firing, resolved, firing,
// … and nothing fires before its time.
func TestChangesAlternate(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		e := NewEngine([]Rule{{Rule: rules.Rule{Name: "r", Limit: 10, For: 20 * time.Second}, Clear: 9}})
		now, last, above := start, "", time.Time{}
		for range 100 {
			now = now.Add(time.Duration(rapid.IntRange(1, 40).Draw(t, "s")) * time.Second)
			v := rapid.Float64Range(8, 12).Draw(t, "v")
			switch {
			case v <= 10:
				above = time.Time{}
			case above.IsZero():
				above = now
			}

			for _, c := range e.Step(now, []Observation{{Rule: "r", Subject: "s", Value: v}}) {
				if c.Status == last || last == "" && c.Status == StatusResolved {
					t.Fatalf("%s after %q", c.Status, last)
				}
				if c.Status == StatusFiring && (above.IsZero() || now.Sub(above) < 20*time.Second) {
					t.Fatalf("fires at %v, above since %v", now, above)
				}
				last = c.Status
			}
		}
	})
}

func TestRules(t *testing.T) {
	limit, wait := 0.5, config.Duration(time.Hour)
	got := mustRules(t, config.Alerts{Rules: map[config.RuleName]config.AlertRule{"node_down": {Off: true}, "capacity": {Limit: &limit, For: &wait}}}, 20*time.Second)
	if len(got) != len(rules.All)-1 {
		t.Errorf("%d rules", len(got))
	}

	for _, r := range got {
		switch r.Name {
		case api.RuleLag:
			if r.Limit != 20 || r.Clear != 18 {
				t.Errorf("%+v", r)
			}
		case api.RuleCapacity:
			if r.Limit != 0.5 || r.For != time.Hour {
				t.Errorf("%+v", r)
			}
		case api.FaultNodeDown:
			t.Error("a rule that is off is there")
		}
	}

	if _, err := Rules(config.Alerts{Rules: map[config.RuleName]config.AlertRule{"lagg": {}}}, 0); err == nil || !strings.Contains(err.Error(), "lagg") {
		t.Errorf("an unknown rule: %v", err)
	}
}

// TestEachRule makes one thing wrong at a time and sees its rule, and no other, fire.
func TestEachRule(t *testing.T) {
	healthy := func() *Facts {
		return &Facts{
			Now: start,
			Status: api.Status{
				Groups: []api.Group{{
					Name:        "main",
					Replication: "on",
					Log:         api.Log{UsedBytes: 1, BudgetBytes: 100},
					Quota:       &api.Quota{Bytes: 100, Held: 90},
				}},
				Disks:   []api.Disk{{Volume: "v", Place: "/d", State: "clean"}},
				Cluster: &api.Cluster{Nodes: []api.Node{{Name: "n1", Reachable: true}}},
				Space:   []api.Space{{Path: "/data", SizeBytes: 100, FreeBytes: 50}},
			},
			Lag:          map[string]api.Lag{"main": {LagSeconds: 2, Bottleneck: api.LagSource}},
			Certificates: map[string]time.Time{"node.crt": start.AddDate(0, 1, 0)},
		}
	}

	for want, spoil := range map[string]func(f *Facts){
		"":          func(f *Facts) { f.Status.Groups[0].Replication, f.Status.Groups[0].Moved = "fenced", true }, // as it is to be
		api.RuleLag: func(f *Facts) { f.Lag["main"] = api.Lag{LagSeconds: 301, Bottleneck: api.LagLink} },
		api.RuleStandbyMissing: func(f *Facts) {
			f.Status.Groups[0].Recovery = api.Recovery{
				State: api.RecoveryStandbyMissing,
				Rule:  api.RuleStandbyMissing,
				Problems: []api.RecoveryProblem{{
					Severity: api.SeverityRisk,
					Rule:     api.RuleStandbyMissing,
					Text:     "no disk",
					Action:   "add one",
				}},
			}
			f.Status.Health = api.Health{State: api.HealthDegraded, Rule: api.RuleStandbyMissing}
		},
		api.RuleUnprotected: func(f *Facts) {
			f.Status.Groups[0].Recovery = api.Recovery{
				State: api.RecoveryUnprotected,
				Rule:  api.RuleUnprotected,
				Problems: []api.RecoveryProblem{{
					Severity: api.SeverityRisk,
					Rule:     api.RuleUnprotected,
					Text:     "cut over",
					Action:   "restore it",
				}},
			}
			f.Status.Health = api.Health{State: api.HealthDegraded, Rule: api.RuleUnprotected}
		},
		api.RuleProviders: func(f *Facts) { // an expired certificate does not make the group read-only
			g := &f.Status.Groups[0]
			g.Replication, g.CutOff, g.Error, g.Health.Action = "stopped", true, "the certificate has expired", "renew it"
			f.Status.Outage = &api.Outage{Reason: "bad certificate"}
		},
		api.RuleLogBudget:   func(f *Facts) { f.Status.Groups[0].Log.UsedBytes = 81 },
		api.RuleReadOnly:    func(f *Facts) { f.Status.Groups[0].Replication = "blocked" },
		api.RuleMismatch:    func(f *Facts) { f.Mismatch = map[string]string{"volume v": "differs"} },
		api.RuleConflict:    func(f *Facts) { f.Status.Disks[0].State = "conflict" },
		api.FaultNodeDown:   func(f *Facts) { f.Status.Cluster.Nodes[0].Reachable = false },
		api.RuleCapacity:    func(f *Facts) { f.Status.Space[0].FreeBytes = 9 },
		api.RuleQuota:       func(f *Facts) { f.Status.Groups[0].Quota.Held = 91 },
		api.RuleCertificate: func(f *Facts) { f.Certificates["node.crt"] = start.AddDate(0, 0, 13) },
		api.RuleScrambled: func(f *Facts) {
			f.Scrambled = map[string]Rise{"v": {Scrambled: 100 << 20, Changed: 110 << 20, Before: Sample{Point: 4711}}}
		},
		api.FaultNodeLacks: func(f *Facts) {
			f.Status.Cluster.Faults = []api.ClusterFault{{
				Kind:   api.FaultNodeLacks,
				Node:   "p1",
				Reason: "it lacks points",
				Action: "wait",
			}}
		},
	} {
		e := NewEngine(mustRules(t, config.Alerts{}, 0))
		f := healthy()
		spoil(f)
		e.Step(start, Evaluate(f))

		got := ""
		for _, a := range e.open {
			got += a.Rule.Name
			if a.Text == "" || a.Action == "" && a.Rule.Name != api.RuleLag {
				t.Errorf("%s: text %q, action %q", a.Rule.Name, a.Text, a.Action)
			}
		}

		if got != want {
			t.Errorf("fires %q, want %q", got, want)
		}
	}
}

func TestRise(t *testing.T) {
	var h History
	at, s := start, Sample{Point: 100}
	step := func(scrambled, changed uint64) Rise {
		at = at.Add(5 * time.Second)
		s.At, s.Point, s.Scrambled, s.Changed = at, s.Point+10, s.Scrambled+scrambled, s.Changed+changed
		return h.Add(s)
	}

	for range 1000 { // everyday: a little of it always
		if r := step(10<<10, 1<<20); r.bytes() > 64<<20 {
			t.Fatalf("everyday work: %+v", r)
		}
	}

	before := s.Point
	fired := Rise{}
	for range 20 {
		if r := step(8<<20, 10<<20); r.bytes() > 64<<20 {
			fired = r
			break
		}
	}

	if fired.Before.Point > before || fired.Before.Point < before-10*uint64(riseWindow/(5*time.Second)) || fired.Scrambled <= 64<<20 {
		t.Errorf("%+v; it began after point %d", fired, before)
	}
	if !strings.Contains(fired.text("v"), "v@") || !strings.Contains(fired.action("v"), "weir snapshot") {
		t.Error(fired.text("v"))
	}

	s.Scrambled, s.Changed = 0, 0 // the counters are reset
	if r := step(0, 0); r.Scrambled != 0 {
		t.Errorf("after a restart: %+v", r)
	}
}

// TestRiseFromNothing: on a volume that never had any of it, the last point before is the one right
// before it.
func TestRiseFromNothing(t *testing.T) {
	var h History
	for i := range 30 {
		h.Add(Sample{At: start.Add(time.Duration(i) * 5 * time.Second), Point: uint64(i), Changed: uint64(i) << 20})
	}
	r := h.Add(Sample{At: start.Add(150 * time.Second), Point: 30, Scrambled: 90 << 20, Changed: 120 << 20})
	if r.Before.Point != 29 || r.bytes() != 90<<20 {
		t.Errorf("%+v", r)
	}
	if r := (Rise{Scrambled: 90 << 20, Changed: 900 << 20}); r.bytes() != 0 {
		t.Error("a small share of what changes counts")
	}
}

func TestAlertSaysThatItsCauseHasEnded(t *testing.T) {
	e := NewEngine([]Rule{{Rule: rules.Rule{Name: "r"}}})
	for i, step := range []struct {
		value float64
		noted bool
	}{{1, false}, {0, true}, {1, false}, {0, true}, {0, false}} {
		e.Step(start.Add(time.Duration(i)*ClearFor), []Observation{{
			Rule:    "r",
			Subject: "s",
			Value:   step.value,
			Text:    "the link is down",
		}})
		if got := e.Alerts()[0].CurrentText(); strings.Contains(got, "no longer observed") != step.noted {
			t.Errorf("step %d: %q", i, got)
		}
	}
}
