package members

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/replicate/rpc"
)

// Readability says which of a group's committed points can be read. It holds the report of each
// replica on the group, or nil for a replica that is unreachable.
type Readability []*peer.GroupReport

// Stuck returns nil unless damage keeps every reachable replica from ingesting the next point. The
// result describes the replica that has got furthest.
func (r Readability) Stuck() *rpc.Stuck { return r.furthest((*peer.GroupReport).GetStuck) }

// Stalled is like Stuck, if at least one of the replicas fails for another reason than damage, such
// as a full disk. The later points become readable when that ends.
func (r Readability) Stalled() *rpc.Stuck {
	if !slices.ContainsFunc(r, isStalled) {
		return nil
	}
	return r.furthest(func(m *peer.GroupReport) []byte {
		if isStalled(m) {
			return m.GetStalled()
		}
		return m.GetStuck()
	})
}

func isStalled(m *peer.GroupReport) bool { return len(m.GetStalled()) > 0 }

// StalledReplicas returns those of the replicas' names that are stalled before a point that another
// replica has verified.
func (r Readability) StalledReplicas(names []string) (stalled []string) {
	for i, m := range r {
		isAhead := func(other *peer.GroupReport) bool { return other.GetVerified() > m.GetVerified() }
		if isStalled(m) && slices.ContainsFunc(r, isAhead) {
			stalled = append(stalled, names[i])
		}
	}
	return stalled
}

// furthest decodes an rpc.Stuck from the report of each reachable replica, and returns the one with
// the newest base. It returns nil if a report has none.
func (r Readability) furthest(encoded func(*peer.GroupReport) []byte) *rpc.Stuck {
	var best *rpc.Stuck
	for _, m := range r {
		if m == nil {
			continue
		}

		s := &rpc.Stuck{}
		if len(encoded(m)) == 0 || proto.Unmarshal(encoded(m), s) != nil {
			return nil
		}
		if best == nil {
			best = s
		}

		known := min(best.GetKnown(), s.GetKnown())
		if s.GetNumber() > best.GetNumber() {
			best = s
		}

		best.Known = known
	}

	return best
}

// unverifiedMin is the time that ingesting a point may take before it counts as lag. Gateways see
// the status a second late, so a shorter wait would show as lag when it has already ended.
const unverifiedMin = 10 * time.Second

// Unverified returns how long the oldest point that no reachable replica has verified has been
// waiting, or 0 if that is less than unverifiedMin.
func (r Readability) Unverified() time.Duration {
	var best *peer.GroupReport
	for _, m := range r {
		if m != nil && (best == nil || m.GetVerified() > best.GetVerified()) {
			best = m
		}
	}
	if d := time.Duration(best.GetWaitingMs()) * time.Millisecond; d >= unverifiedMin {
		return d
	}
	return 0
}

// Lags reports whether the node is failing to ingest a group's points, or is slow to do so.
func (r Report) Lags(group ident.GroupID) bool {
	m := r.groups[group]
	failing := len(m.GetStuck()) > 0 || isStalled(m) || m.GetError() != ""
	return failing || m.GetBehind() > 0 || time.Duration(m.GetWaitingMs())*time.Millisecond >= unverifiedMin
}

// Verified reports whether a reachable replica has ingested and verified the point with the number,
// or a later one.
func (r Readability) Verified(number uint64) bool {
	return slices.ContainsFunc(r, func(m *peer.GroupReport) bool { return m.GetVerified() >= number })
}

// Skipped reports whether every replica has gone past the point with the number without storing it.
func (r Readability) Skipped(number uint64) bool {
	return len(r) > 0 && !slices.ContainsFunc(r, func(m *peer.GroupReport) bool { return !gaps(m.GetGaps()).has(number) })
}

// SkippedPoints returns the kept points that Skipped reports, oldest first.
func (r Readability) SkippedPoints(points *meta.Points) (numbers []uint64) {
	if len(r) == 0 || slices.ContainsFunc(r, func(m *peer.GroupReport) bool { return len(m.GetGaps()) == 0 }) {
		return nil
	}
	for _, n := range points.History().Numbers() {
		if r.Skipped(n) {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// Lost reports whether every replica has skipped the point with the number, or is stuck before it.
func (r Readability) Lost(number uint64) bool {
	return len(r) > 0 && !slices.ContainsFunc(r, func(m *peer.GroupReport) bool { return !lacks(m, number) })
}

func lacks(m *peer.GroupReport, number uint64) bool {
	return gaps(m.GetGaps()).has(number) || len(m.GetStuck()) > 0 && number > m.GetVerified()
}

// Damaged reports whether the point is stored, but has a damaged range on every replica that stores
// it.
func (r Readability) Damaged(e meta.Entry) bool {
	return len(r) > 0 && !r.Lost(e.Number) && !slices.ContainsFunc(r, func(m *peer.GroupReport) bool {
		return !lacks(m, e.Number) && !gaps(m.GetDamaged()).has(uint64(e.Point.End))
	})
}

// LostRanges returns the lost ranges of the newest verified point, according to the reachable
// replica that has the fewest.
func (r Readability) LostRanges() (list []*rpc.LostRange) {
	var best *peer.GroupReport
	for _, m := range r {
		if m.GetVerified() > best.GetVerified() || m.GetVerified() == best.GetVerified() && len(m.GetLost()) < len(best.GetLost()) {
			best = m
		}
	}

	for _, b := range best.GetLost() {
		if lost := new(rpc.LostRange); proto.Unmarshal(b, lost) == nil {
			list = append(list, lost)
		}
	}

	return list
}

// Readability returns the readability of a group according to the latest reports, which only the
// leader collects regularly.
func (h *Reports) Readability(s *meta.State, id ident.GroupID) Readability {
	replicas, _ := s.ReplicasOf(id) // an unknown group has none
	h.mu.Lock()
	defer h.mu.Unlock()
	r := make(Readability, len(replicas))
	for i, node := range replicas {
		if _, unreachable := h.unreachableSince[node.ID]; !unreachable {
			r[i] = reportOn(h.last[node.ID].groups, id)
		}
	}
	return r
}

// AskReadability returns the readability of a group according to new reports from all nodes.
func (h *Reports) AskReadability(ctx context.Context, g meta.Group) Readability {
	return ReadabilityIn(h.NodeStatus(ctx, h.raft.Name(), g.ID))(g.ID, g.Replicas)
}

// ReadabilityIn returns a function that finds the readability of a group, given the names of its
// replicas, in the results of NodeStatus.
func ReadabilityIn(nodes []*rpc.NodeStatus, reports []*peer.ReportReply) func(ident.GroupID, []string) Readability {
	byNode := make(map[string]map[ident.GroupID]*peer.GroupReport, len(nodes))
	for i, report := range reports {
		if report != nil {
			byNode[nodes[i].GetName()] = byGroup(report)
		}
	}

	return func(id ident.GroupID, replicas []string) Readability {
		r := make(Readability, len(replicas))
		for i, name := range replicas {
			if groups, reachable := byNode[name]; reachable {
				r[i] = reportOn(groups, id)
			}
		}
		return r
	}
}

// reportOn returns a reachable node's report on a group. It is empty if the node does not know the
// group yet.
func reportOn(groups map[ident.GroupID]*peer.GroupReport, id ident.GroupID) *peer.GroupReport {
	if m := groups[id]; m != nil {
		return m
	}
	return &peer.GroupReport{}
}

func byGroup(r *peer.ReportReply) map[ident.GroupID]*peer.GroupReport {
	groups := make(map[ident.GroupID]*peer.GroupReport, len(r.GetGroups()))
	for _, m := range r.GetGroups() {
		if id, err := rpc.ToGroup(m.GetGroup()); err == nil {
			groups[id] = m
		}
	}
	return groups
}
