package members

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/replicate/rpc"
)

// shortfallsMax is the maximum number of groups listed as shortfalls of one node.
const shortfallsMax = 4

// gaps are the ranges of a group's kept points that a node has skipped without storing them.
type gaps []*peer.Gap

func (l gaps) has(number uint64) bool {
	return slices.ContainsFunc(l, func(g *peer.Gap) bool { return g.GetFirst() <= number && number <= g.GetLast() })
}

// shared reports whether each of the nodes has a gap at the number.
func shared(nodes []gaps, number uint64) bool {
	return !slices.ContainsFunc(nodes, func(l gaps) bool { return !l.has(number) })
}

// CountUnavailable counts the kept points of a group that no reachable replica would have if only
// the replicas in stay remained. It considers only points in those replicas' gaps, and excludes
// points that no replica has at all.
func (h *Reports) CountUnavailable(s *meta.State, g meta.Group, stay []string) (points int) {
	var all gaps // the gaps of all replicas that stay
	var staying, leaving []gaps
	nodes := NodeIDs(s)
	for _, name := range g.Replicas {
		switch r := h.Last(nodes[name]); {
		case !slices.Contains(stay, name):
			leaving = append(leaving, r.gaps[g.ID])
		case h.IsReachable(nodes[name]):
			ahead := &peer.Gap{First: r.verified[g.ID] + 1, Last: g.Number} // it may still be copying from the leaving replica
			all, staying = append(all, r.gaps[g.ID]...), append(staying, append(gaps{ahead}, r.gaps[g.ID]...))
		}
	}

	if len(all) == 0 {
		return 0
	}

	for _, n := range s.PointsOf(g.ID).History().Numbers() {
		if all.has(n) && shared(staying, n) && !shared(leaving, n) {
			points++
		}
	}

	return points
}

// without returns a copy of names with name removed.
func without(names []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == name })
}

// addShortfalls adds to each node's status the points that the node reports as missing.
func addShortfalls(s *meta.State, nodes []*rpc.NodeStatus, reports []*peer.ReportReply) {
	lacking := map[ident.GroupID]map[string]*peer.GroupReport{}
	for i, r := range reports {
		for _, m := range r.GetGroups() {
			if m.GetBehind() == 0 && len(m.GetGaps()) == 0 {
				continue
			}
			id, _ := rpc.ToGroup(m.GetGroup()) // no group has the zero ID
			if lacking[id] == nil {
				lacking[id] = map[string]*peer.GroupReport{}
			}
			lacking[id][nodes[i].GetName()] = m
		}
	}

	if len(lacking) == 0 {
		return
	}

	for _, g := range s.Groups() {
		for _, n := range nodes {
			m := lacking[g.ID][n.GetName()]
			// A joining node is expected to lack points, so it is listed only if it reports an
			// error.
			if m == nil || len(n.Shortfalls) == shortfallsMax || !slices.Contains(g.Replicas, n.GetName()) && m.GetError() == "" {
				continue
			}
			if f := shortfallOf(s, g, m, lacking[g.ID]); f.Behind+f.Passed+f.Lost > 0 {
				n.Shortfalls = append(n.Shortfalls, f)
			}
		}
	}
}

// shortfallOf summarizes one node's report on a group. all holds the reports of every node that
// lacks points of the group.
func shortfallOf(s *meta.State, g meta.Group, own *peer.GroupReport, all map[string]*peer.GroupReport) *rpc.Shortfall {
	f := &rpc.Shortfall{Group: g.ID.UUID[:], GroupName: g.Name, Behind: own.GetBehind(), Error: own.GetError()}
	if len(own.GetGaps()) == 0 {
		return f
	}

	replicas := make([]gaps, len(g.Replicas))
	for i, name := range g.Replicas {
		replicas[i] = all[name].GetGaps()
	}

	points, lost := s.PointsOf(g.ID), uint64(0)
	for _, n := range points.History().Numbers() {
		switch {
		case !gaps(own.GetGaps()).has(n):
		case shared(replicas, n):
			f.Lost, lost = f.Lost+1, cmp.Or(lost, n)
		default:
			f.Passed++
		}
	}

	if lost > 0 {
		points.Descend(lost+1, func(e meta.Entry) bool {
			f.OldestLost = cmp.Or(e.Name, strconv.FormatUint(uint64(e.Point.End), 10))
			return false
		})
	}

	return f
}
