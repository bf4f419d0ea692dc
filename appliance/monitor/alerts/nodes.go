package alerts

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// observeNodes returns the observations for the rules about provider nodes.
func observeNodes(c *api.Cluster) (out []Observation) {
	for _, n := range c.Nodes {
		action := "start it again"
		if i := slices.IndexFunc(c.Faults, func(f api.ClusterFault) bool {
			return f.Kind == api.FaultMajority || f.Kind == api.FaultNodeDown && f.Node == n.Name
		}); i >= 0 {
			action = c.Faults[i].Action
		}
		out = append(out, newObservation(api.FaultNodeDown, n.Name, boolValue(!n.Reachable),
			"provider node "+n.Name+" at "+n.Address+" is unreachable: "+n.Error, action))
	}

	for _, f := range c.Faults {
		switch f.Kind {
		case api.FaultMajority:
			out = append(out, newObservation(f.Kind, "cluster", 1, f.Reason, f.Action))
		case api.FaultNodeFull, api.FaultBucket:
			out = append(out, newObservation(f.Kind, f.Node, 1, f.Reason, f.Action))
		case api.FaultNodeLacks: // reported per group, but one alert per node is enough
			if !slices.ContainsFunc(out, func(o Observation) bool { return o.Rule == f.Kind && o.Subject == f.Node }) {
				out = append(out, newObservation(f.Kind, f.Node, 1, f.Reason, f.Action))
			}
		}
	}

	return out
}
