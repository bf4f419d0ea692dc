package alerts

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// ClearFor is how long a value must stay at or below Rule.Clear before its alert resolves.
const ClearFor = time.Minute

// Observation is the current value of one rule for one subject.
type Observation struct {
	Rule    string
	Subject string // volume, group, node, path of a disk, or file
	Value   float64
	Text    string // what is wrong, with figures
	Action  string // what to do about it

	Failback string // as in api.Health
}

func newObservation(rule, subject string, value float64, text, action string) Observation {
	return Observation{Rule: rule, Subject: subject, Value: value, Text: text, Action: action}
}

// Alert is a current or past problem of one subject.
type Alert struct {
	Rule    Rule
	Subject string
	Since   time.Time // when its value rose above the limit
	Fired   time.Time // zero until it fires; Told records whether receivers were notified
	Ended   time.Time // zero until it resolves
	Value   float64   // latest
	Text    string
	Action  string
	Told    bool   // receivers were notified that it fires
	Held    bool   // it has not been mailed, although Told is set; see ForMail
	Host    string // the daemon from which it is relayed, or ""

	Failback string // as in api.Health

	observed  time.Time // when its value was last seen above Clear
	explained time.Time // when an incident last explained it
	fine      time.Time // when its value fell to Clear or below; zero while it is above
}

// Firing reports whether the alert has fired and is not yet resolved.
func (a *Alert) Firing() bool { return !a.Fired.IsZero() && a.Ended.IsZero() }

// Active reports whether the alert is firing, and its cause has not ended.
func (a *Alert) Active() bool { return a.Firing() && a.fine.IsZero() }

// CurrentText returns Text, with a note if the alert is only waiting for ClearFor to pass.
func (a *Alert) CurrentText() string {
	if a.Firing() && !a.fine.IsZero() {
		return a.Text + " (no longer observed; the alert resolves within a minute)"
	}
	return a.Text
}

// Change is the transition of an alert to firing or to resolved.
type Change struct {
	Alert  Alert
	Status string // "firing" or "resolved"
}

// The values of Change.Status.
const (
	StatusFiring   = "firing"
	StatusResolved = "resolved"
)

// resolvedMax is the number of resolved alerts that are remembered.
const resolvedMax = 100

// Engine tracks the state of all alerts. It is not safe for concurrent use.
type Engine struct {
	rules map[string]Rule
	own   map[string]Rule // overrides, by subject
	open  map[key]*Alert
	ended []Alert // oldest first

	silences []Silence
	relayed  map[key]Relayed
}

type key struct{ rule, subject string }

// NewEngine returns an Engine without alerts.
func NewEngine(rules []Rule) *Engine {
	e := &Engine{rules: make(map[string]Rule), open: make(map[key]*Alert)}
	for _, r := range rules {
		e.rules[r.Name] = r
	}
	return e
}

// SetOwnRules sets a rule per subject that overrides the general rule of the same name, from the
// next Step on.
func (e *Engine) SetOwnRules(bySubject map[string]Rule) { e.own = bySubject }

// Step processes all observations of one moment and returns the alerts that fired or resolved. A
// subject without an observation counts as healthy, unless it is marked as unknown (see
// unknownValue).
func (e *Engine) Step(now time.Time, seen []Observation) (out []Change) {
	at, blind := make(map[key]bool), make(map[key]bool)
	relayed := make(map[key]bool)
	out = e.stepRelayed(now, relayed)
	for _, o := range seen {
		r, ok := e.rules[o.Rule]
		if !ok || relayed[key{o.Rule, o.Subject}] {
			continue
		}
		if own := e.own[o.Subject]; own.Name == r.Name {
			r = own
		}

		k := key{o.Rule, o.Subject}
		if math.IsNaN(o.Value) {
			blind[k] = true
			continue
		}

		at[k] = true
		if c := e.observe(now, r, k, o); c != nil {
			out = append(out, *c)
		}
	}

	for k, a := range e.open {
		if kept := a.Firing() && (blind[k] || blind[key{rule: k.rule}]); !at[k] && !relayed[k] && !kept {
			if c := e.observeHealthy(now, k, a); c != nil {
				out = append(out, *c)
			}
		}
	}

	sortChanges(out)
	return out
}

func sortChanges(list []Change) {
	slices.SortFunc(list, func(a, b Change) int {
		return cmp.Or(cmp.Compare(a.Alert.Rule.Name, b.Alert.Rule.Name), cmp.Compare(a.Alert.Subject, b.Alert.Subject))
	})
}

// observe applies one observation and returns the resulting change, if any.
func (e *Engine) observe(now time.Time, r Rule, k key, o Observation) *Change {
	a := e.open[k]
	switch {
	case a == nil && o.Value <= r.Limit:
		return nil
	case a == nil:
		a = &Alert{Rule: r, Subject: o.Subject, Since: now}
		e.open[k] = a
	case o.Value <= r.Clear, a.Fired.IsZero() && o.Value <= r.Limit:
		a.Value = o.Value
		return e.observeHealthy(now, k, a)
	}

	a.Rule, a.Value, a.Text, a.Action, a.fine = r, o.Value, o.Text, o.Action, time.Time{}
	a.Failback = o.Failback
	a.observed, a.Host = now, ""

	if a.Fired.IsZero() && now.Sub(a.Since) >= r.For {
		a.Fired = now
		return &Change{*a, StatusFiring}
	}

	return nil
}

// observeHealthy handles an alert whose value is healthy. A pending alert is dropped, and a firing
// one resolves after ClearFor.
func (e *Engine) observeHealthy(now time.Time, k key, a *Alert) *Change {
	if a.Fired.IsZero() {
		delete(e.open, k)
		return nil
	}

	if a.fine.IsZero() {
		a.fine = now
	}
	if now.Sub(a.fine) < ClearFor {
		return nil
	}

	delete(e.open, k)
	a.Ended = now
	if len(e.ended) == resolvedMax {
		e.ended = append(e.ended[:0], e.ended[1:]...)
	}

	e.ended = append(e.ended, *a)
	return &Change{*a, StatusResolved}
}

// Alerts lists the firing alerts and then the resolved ones, each newest first.
func (e *Engine) Alerts() []Alert {
	var out []Alert
	for _, a := range e.open {
		if a.Firing() {
			out = append(out, *a)
		}
	}

	slices.SortFunc(out, func(a, b Alert) int {
		return cmp.Or(b.Fired.Compare(a.Fired), cmp.Compare(a.Rule.Name, b.Rule.Name), cmp.Compare(a.Subject, b.Subject))
	})

	for _, a := range slices.Backward(e.ended) {
		out = append(out, a)
	}

	return out
}
