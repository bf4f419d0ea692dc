package alerts

import (
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/rules"
	"github.com/weirstor/weir/appliance/config"
)

// Rule is a rule with the configuration applied.
type Rule struct {
	rules.Rule
	Clear float64 // a firing alert can resolve at or below this value
}

// clearFraction is the fraction of its limit to which a value must fall to resolve an alert. The
// gap prevents flapping.
const clearFraction = 0.9

func clearLevel(limit float64) float64 { return min(limit, limit*clearFraction) }

// Rules returns the default rules with the configuration applied. A positive rpo is the limit of
// api.RuleLag, unless the configuration sets one.
func Rules(c config.Alerts, rpo time.Duration) ([]Rule, error) {
	for name := range c.Rules {
		if err := name.Check(); err != nil {
			return nil, err
		}
	}

	var out []Rule
	for _, row := range rules.All {
		r := Rule{Rule: row}
		if r.Name == api.RuleLag && rpo > 0 {
			r.Limit = rpo.Seconds()
		}

		set := c.Rules[config.RuleName(r.Name)]
		if set.Off {
			continue
		}
		if set.Limit != nil {
			r.Limit = *set.Limit
		}
		if set.For != nil {
			r.For = time.Duration(*set.For)
		}

		r.Clear = clearLevel(r.Limit)
		out = append(out, r)
	}

	return out, nil
}
