package raftstore

import (
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// adoptions gives the default rule to groups that have the one of an earlier version, where room is not short: what was not kept can
// not be had later, and more points do harm only by the room they take.
func adoptions(s *meta.State, lastReport func(id string) members.Report) (cmds []meta.Command) {
	nodes := members.NodeIDs(s)
	short := func(name string) bool {
		r := lastReport(nodes[name])
		return !roomForAWeek(r)
	}
	for _, g := range s.Groups() {
		if g.Origin == meta.RuleOutdated && s.QuotaOf(g.ID) == 0 && !slices.ContainsFunc(g.Replicas, short) && len(cmds) < movesMax {
			cmds = append(cmds, &meta.AdoptDefault{Group: g.ID})
		}
	}
	return cmds
}

// roomForAWeek reports whether 30 % of a node's disk are free, and a week of points of all its groups fits into half of that. The week is
// taken for twice what the node stores: so it is when a quarter of all content is replaced each day.
func roomForAWeek(r members.Report) bool {
	return r.DiskBytes > 0 && r.FreeBytes >= r.DiskBytes/10*3 && 2*r.PackBytes <= r.FreeBytes/2
}

// walkedPerRound is how many points of a group the leader holds against the calendar in a round of housekeeping, on the mean.
const walkedPerRound = 256

// thinning spaces the walks over all points that a rule with a calendar takes, so that a round costs the same however many points there are.
// Points then stay a little longer: a round for each walkedPerRound points. It has the groups that rest.
type thinning map[ident.GroupID]rest

type rest struct {
	rule   meta.Rule
	rounds int
}

// excess is meta.State.Excess when it is the group's turn, or when its rule has changed.
func (t thinning) excess(s *meta.State, g meta.Group, limit int, inUse func(uint64) bool) []uint64 {
	rule := s.RuleOf(g.ID)
	if r := t[g.ID]; r.rounds > 0 && r.rule == rule {
		t[g.ID] = rest{rule, r.rounds - 1}
		return nil
	}
	delete(t, g.ID)
	drop := s.Excess(g.ID, limit, inUse)
	if len(drop) < limit && rule != (meta.Rule{Last: rule.Last}) {
		t[g.ID] = rest{rule, (g.Points - len(drop)) / walkedPerRound}
	}
	return drop
}

// keptOf describes how far the points of a group reach, and its lock. It holds so many bytes.
func keptOf(s *meta.State, g meta.Group, held uint64) *rpc.Kept {
	k := &rpc.Kept{Oldest: s.PointsOf(g.ID).Oldest(), LockDays: g.LockDays, LockedPoints: uint32(len(s.PointsOf(g.ID).Locked())),
		OldDefault: g.Origin == meta.RuleOutdated, Adopted: g.Origin == meta.RuleAdopted}
	k.Growth, _ = s.PointsOf(g.ID).Growth(held)
	return k
}

// DefaultRule returns the retention rule of new groups, unless Options.KeepLast says otherwise.
func DefaultRule() *rpc.RetentionRule { return fromRule(members.DefaultRule) }
