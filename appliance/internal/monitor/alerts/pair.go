package alerts

import "github.com/weirstor/weir/admin/api"

// observePair observes the problems of a pair of gateways. p is nil for a single gateway.
func observePair(p *api.Pair) (out []Observation) {
	if p == nil {
		return nil
	}
	seen := make(map[string]bool)
	for _, h := range p.Problems {
		if !seen[h.Rule] {
			out = append(out, newObservation(h.Rule, "pair", 1, h.Reason, h.Action))
		}
		seen[h.Rule] = true
	}
	return out
}
