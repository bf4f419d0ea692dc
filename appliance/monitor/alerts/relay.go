package alerts

import (
	"math"
	"time"
)

// Relayed is an alert that fires at another daemon.
type Relayed struct {
	Observation
	Host  string
	Limit float64
}

// SetRelayed sets the alerts of other daemons, from the next Step on. Each replaces this daemon's
// observation of the same rule and subject. Until the first call, restored alerts of other daemons
// keep firing.
func (e *Engine) SetRelayed(all []Relayed) {
	e.relayed = make(map[key]Relayed, len(all))
	for _, r := range all {
		e.relayed[key{r.Rule, r.Subject}] = r
	}
}

// stepRelayed fires the relayed alerts at once, because their daemons have applied the limit and
// the delay. It marks them in handled.
func (e *Engine) stepRelayed(now time.Time, handled map[key]bool) (out []Change) {
	for k, a := range e.open {
		handled[k] = e.relayed == nil && a.Host != ""
	}

	for k, o := range e.relayed {
		r, enabled := e.rules[k.rule]
		if !enabled {
			continue
		}
		r.For, r.Limit, r.Clear = 0, math.Inf(-1), math.Inf(-1)
		fired := e.observe(now, r, k, o.Observation) != nil
		a := e.open[k]
		if a.Host, a.Rule.Limit, handled[k] = o.Host, o.Limit, true; fired {
			out = append(out, Change{*a, StatusFiring})
		}
	}

	return out
}
