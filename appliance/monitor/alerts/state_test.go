package alerts

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/rules"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/errkind"
)

// watched wraps an engine to record its changes and messages.
type watched struct {
	t *testing.T
	e *Engine
}

func watchedRules() []Rule {
	return []Rule{{
		Rule: rules.Rule{
			Name:  "r",
			Limit: 10,
			For:   30 * time.Second,
		},
		Clear: 9,
	}, {Rule: rules.Rule{Name: "q", Limit: 10}, Clear: 9}}
}

// step returns the alert changes and the notifications, each formatted as "subject status".
func (w *watched) step(seconds int, values map[string]float64) (happened, told string) {
	now := start.Add(time.Duration(seconds) * time.Second)
	var seen []Observation
	for s, v := range values {
		seen = append(seen, Observation{Rule: s[:1], Subject: s[1:], Value: v, Text: "bad " + s})
	}

	text := func(list []Change) string {
		var out []string
		for _, c := range list {
			out = append(out, c.Alert.Rule.Name+c.Alert.Subject+" "+c.Status)
		}
		return strings.Join(out, ", ")
	}

	changes := w.e.Step(now, seen)
	return text(changes), text(w.e.Notifications(now, changes))
}

// again simulates a restart of the engine.
func (w *watched) again(rules []Rule) {
	before := w.e.State()
	b, err := before.Encode()
	if err != nil {
		w.t.Fatal(err)
	}

	s, err := DecodeState(bytes.NewReader(b))
	if err != nil {
		w.t.Fatal(err)
	}

	w.e = NewEngine(rules)
	if err := w.e.Restore(s); err != nil {
		w.t.Fatal(err)
	}
}

// A firing alert survives a restart with its start time and is not notified twice. One that cleared
// during the downtime is notified as resolved.
func TestRestart(t *testing.T) {
	w := &watched{t, NewEngine(watchedRules())}
	w.step(0, map[string]float64{"ra": 11, "qb": 11, "rc": 8})

	if got, told := w.step(30, map[string]float64{
		"ra": 11,
		"qb": 8,
		"rc": 11,
	}); got != "ra firing" || told != "ra firing" {
		t.Errorf("%q, told %q", got, told)
	}

	w.step(91, map[string]float64{"ra": 11, "qb": 8})
	w.again(watchedRules())
	list := w.e.Alerts()
	if len(list) != 2 || list[0].Subject != "a" || !list[0].Firing() || !list[0].Since.Equal(start) || !list[0].Fired.Equal(start.Add(30*time.Second)) ||
		list[0].Text != "bad ra" || list[1].Subject != "b" || list[1].Firing() {
		t.Fatalf("after a restart: %+v", list)
	}

	if got, told := w.step(200, map[string]float64{"ra": 12, "rc": 11}); got+told != "" {
		t.Errorf("reported again: %q, %q; an alert that had not fired must start its delay again", got, told)
	}

	w.step(205, nil)
	if got, told := w.step(265, nil); got != "ra resolved" || told != got {
		t.Errorf("%q, told %q", got, told)
	}

	w.again(watchedRules()[1:])
	if list := w.e.Alerts(); len(list) != 1 {
		t.Errorf("of rules that are not watched: %+v", list)
	}
	if err := w.e.Restore(State{Version: 2}); err == nil {
		t.Error("another version was read")
	}
}

func TestFailbackSurvivesRestart(t *testing.T) {
	w := &watched{t, NewEngine(watchedRules())}
	firing := []Observation{{Rule: "q", Subject: "a", Value: 11}, {Rule: "q", Subject: "b", Value: 11, Failback: "plan shop"}}
	w.e.Step(start, append(firing, Observation{Rule: "q", Subject: "c", Value: 11, Failback: "machine web"}))
	w.e.Step(start.Add(time.Second), firing)
	w.e.Step(start.Add(time.Hour), firing)

	w.again(watchedRules())
	list := w.e.Alerts()
	if len(list) != 3 || list[0].Failback != "" || list[1].Failback != "plan shop" || list[2].Failback != "machine web" {
		t.Errorf("after a restart: %+v", list)
	}

	// Release 0.8.0 reads the first value, and refuses a field that it does not know.
	state := w.e.State()
	content, err := state.Encode()
	if err != nil {
		t.Fatal(err)
	}
	var first json.RawMessage
	if err := json.NewDecoder(bytes.NewReader(content)).Decode(&first); err != nil || bytes.Contains(first, []byte("failback")) {
		t.Errorf("the first value is %s: %v", first, err)
	}
}

// Up to release 0.8.0, a waiting message can have a field that Message lacks.
const stateWithAlias = `{"version": 1, "waiting": [{"receiver": "r", "messages": [{"rule": "disk_conflict", "alias_of": "disk_failed"}]}]}`

func TestUnknownFieldLosesNoMessage(t *testing.T) {
	s, err := DecodeState(strings.NewReader(stateWithAlias))
	if err != nil || len(s.Waiting) != 1 || len(s.Waiting[0].Messages) != 1 {
		t.Errorf("%+v, %v", s, err)
	}
}

func FuzzDecodeState(f *testing.F) {
	f.Add(stateWithAlias)
	f.Add(`{"version": 1, "firing": [{"rule": "q"}]} {"failbacks": {"0": "plan shop", "7": "x"}}`)
	f.Fuzz(func(t *testing.T, content string) {
		s, err := DecodeState(strings.NewReader(content))
		if err != nil || s.Version != stateVersion {
			return
		}
		if err := NewEngine(watchedRules()).Restore(s); err != nil {
			t.Error(err)
		}
	})
}

// Neither a setting nor a silence of disk_conflict hides a failed disk.
func TestFailedDiskIsItsOwnRule(t *testing.T) {
	hour := config.Duration(time.Hour)
	e := NewEngine(mustRules(t, config.Alerts{Rules: map[config.RuleName]config.AlertRule{api.RuleConflict: {For: &hour}}}, 0))
	if _, err := e.Silence(Silence{Rule: api.RuleConflict, Made: start, Until: start.Add(time.Hour)}); err != nil {
		t.Fatal(err)
	}

	seen := Evaluate(&Facts{Status: api.Status{Disks: []api.Disk{{Place: "/d", State: "failed"}}}})
	e.Step(start, seen)
	now := start.Add(time.Minute)
	if sent := e.Notifications(now, e.Step(now, seen)); len(sent) != 1 || sent[0].Alert.Rule.Name != api.RuleDiskFailed {
		t.Errorf("sent %+v", sent)
	}
}

// A silence only suppresses notifications. An alert that still fires when the silence ends is
// notified then.
func TestSilence(t *testing.T) {
	w := &watched{t, NewEngine(watchedRules())}
	s, err := w.e.Silence(Silence{Rule: "q", Subject: "a", By: "ann", Made: start, Until: start.Add(5 * time.Minute)})
	if err != nil {
		t.Fatal(err)
	}
	if got, told := w.step(0, map[string]float64{"qa": 11, "qb": 11}); got != "qa firing, qb firing" || told != "qb firing" {
		t.Errorf("%q, told %q", got, told)
	}
	if until := w.e.SilencedUntil(start, w.e.open[key{"q", "a"}]); !until.Equal(s.Until) {
		t.Errorf("silenced until %v", until)
	}

	w.again(watchedRules())
	if got, told := w.step(299, map[string]float64{"qa": 11, "qb": 11}); got+told != "" {
		t.Errorf("%q, told %q", got, told)
	}
	if _, told := w.step(300, map[string]float64{"qa": 11, "qb": 11}); told != "qa firing" {
		t.Errorf("when the silence has ended, told %q", told)
	}

	all, err := w.e.Silence(Silence{By: "ann", Made: start.Add(301 * time.Second), Until: start.Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}

	w.step(302, map[string]float64{"qc": 11})
	if got, told := w.step(362, nil); got != "qa resolved, qb resolved" || told != got {
		t.Errorf("%q, told %q", got, told)
	}
	if got, told := w.step(422, nil); got != "qc resolved" || told != "" {
		t.Errorf("%q, told %q: nobody knows that it fired", got, told)
	}
	if err := errors.Join(w.e.EndSilence(all.ID)); err != nil {
		t.Error(err)
	}
	if err := w.e.EndSilence(all.ID); !errors.Is(err, errkind.NotFound) {
		t.Errorf("ended twice: %v", err)
	}
}

// State returns a copy that does not change while it is being saved.
func TestStateIsApart(t *testing.T) {
	e := NewEngine(watchedRules())
	for _, long := range []time.Duration{time.Minute, time.Hour} {
		if _, err := e.Silence(Silence{Subject: long.String(), Made: start, Until: start.Add(long)}); err != nil {
			t.Fatal(err)
		}
	}
	s := e.State()
	e.Silences(start.Add(2 * time.Minute))
	if len(s.Silences) != 2 || s.Silences[0].Subject != "1m0s" || s.Silences[1].Subject != "1h0m0s" {
		t.Errorf("%+v", s.Silences)
	}
}

func TestSilenceRefused(t *testing.T) {
	e := NewEngine(watchedRules())
	for _, s := range []Silence{
		{Rule: "x", Made: start, Until: start.Add(time.Hour)}, {Made: start, Until: start.Add(time.Second)},
		{Made: start, Until: start.Add(SilenceMax + 1)}, {
			Made:   start,
			Until:  start.Add(time.Hour),
			Reason: strings.Repeat("x", reasonMax+1),
		},
	} {
		if _, err := e.Silence(s); !errors.Is(err, ErrSilence) {
			t.Errorf("%+v: %v", s, err)
		}
	}

	for i := range silencesMax {
		if _, err := e.Silence(Silence{Subject: fmt.Sprint(i), Made: start, Until: start.Add(time.Hour)}); err != nil {
			t.Fatal(err)
		}
	}

	if _, err := e.Silence(Silence{Made: start, Until: start.Add(time.Hour)}); !errors.Is(err, ErrSilence) {
		t.Errorf("one too many: %v", err)
	}
	if _, err := e.Silence(Silence{Made: start.Add(time.Hour), Until: start.Add(2 * time.Hour)}); err != nil {
		t.Errorf("when all have ended: %v", err)
	}
}
