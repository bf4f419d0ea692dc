package alerts

import (
	"time"

	"github.com/weirstor/weir/admin/api"
)

// holdFor is how long a held alert must be observed without an explanation before it is mailed.
const holdFor = time.Minute

// ForMail selects the changes to mail from the result of Notifications. It holds back the alerts
// that an incident explains, and adds those that have outlasted their explanation. A resolution is
// mailed only if the alert was.
func (e *Engine) ForMail(now time.Time, told []Change, explained func(*Alert) bool) (out []Change) {
	for _, c := range told {
		if c.Status == StatusFiring {
			a := e.open[key{c.Alert.Rule.Name, c.Alert.Subject}]
			// These two rules have no delay, so they can fire some seconds before or after the
			// incident that causes them.
			a.Held = explained(a) || a.Rule.Name == api.RulePlanNotReady || a.Rule.Name == api.RuleReadOnly && a.Host != ""
			c.Alert.Held = a.Held
		}
		if !c.Alert.Held {
			out = append(out, c)
		}
	}

	for _, a := range e.open {
		switch {
		case !a.Held:
		case a.explained.IsZero() || explained(a):
			a.explained = now
		case a.observed.Sub(a.explained) >= holdFor && e.SilencedUntil(now, a).IsZero():
			a.Held = false
			out = append(out, Change{*a, StatusFiring})
		}
	}

	sortChanges(out)
	return out
}
