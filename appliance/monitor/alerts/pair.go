package alerts

import "github.com/weirstor/weir/admin/api"

// observePair observes the problems of a pair of gateways. p is nil for a single gateway.
func observePair(p *api.Pair) (out []Observation) {
	if p == nil {
		return nil
	}

	seen := map[string]bool{api.RuleCapacity: true} // observeDisks covers the free space
	for _, h := range p.Problems {
		if !seen[h.Rule] {
			out = append(out, newObservation(h.Rule, "pair", 1, h.Reason, h.Action))
		}
		seen[h.Rule] = true
	}
	return out
}

// observeDisks observes how full the daemon's file systems are. In a pair it adds the partner's,
// because a secondary sends no alerts, and names the gateway of each.
func observeDisks(st *api.Status, storeAction string) (out []Observation) {
	var members []api.PairMember
	if st.Pair != nil {
		members = st.Pair.Members
	}

	for _, s := range st.Space {
		o := observeSpace(s, storeAction)
		if len(members) > 0 {
			o.Text = "on " + members[0].Name + ", " + o.Text
		}
		out = append(out, o)
	}

	if len(members) > 1 && members[1].Space != nil {
		partner := members[1]
		o := observeSpace(*partner.Space, storeAction)
		o.Subject = partner.Name + ":" + o.Subject
		o.Text = "on " + partner.Name + ", " + o.Text
		out = append(out, o)
	}

	return out
}
