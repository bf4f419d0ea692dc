package group

import (
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
)

// grantedTerm is the newest term that the cluster has given to the gateway for a group. A cluster that does not know of it was put back to an earlier
// state.
type grantedTerm struct {
	Group ident.GroupID `json:"group"`
	Term  uint64        `json:"term"`
}

func (s *grantedTerm) termOf(g ident.GroupID) uint64 {
	if s == nil || s.Group != g {
		return 0
	}
	return s.Term
}

func (g *Group) recordTerm(term uint64) error {
	return g.Record.Change(func(f *Record) { f.Granted = &grantedTerm{g.Path.ID(), term} })
}

func (g *Group) clusterWentBack(head, committed ident.Point) {
	g.Event("error", "group.cluster_went_back", fmt.Sprintf("the provider cluster was put back to an earlier state: of group %s it has %s, "+
		"and had committed %s. Hosts go on, and what it lacks is sent anew; snapshots of the time between are gone there", g.Name, head, committed))
}

// wentBackHealth tells of a cluster that went back until it has a point again that this gateway made since.
func wentBackHealth(st replicate.Status) api.Health {
	if w := st.WentBack; w != nil && !st.HeadSealed.After(w.At) {
		return api.Health{State: api.HealthDegraded,
			Reason: fmt.Sprintf("the provider cluster was put back to an earlier state, %s; what it lacks is sent anew, and hosts go on", w.Head),
			Action: "find out who put it back; snapshots of the time between are gone there (weir events)"}
	}
	return api.Health{State: api.HealthOK}
}
