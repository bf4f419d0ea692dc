package leader

import (
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
)

// defaultRuleUpgrades switches groups from the default rule of an earlier version to the current
// one, if space allows. A point that was not kept cannot be recovered later, whereas more points
// only cost space.
func defaultRuleUpgrades(s *meta.State, lastReport func(id string) members.Report) (cmds []meta.Command) {
	nodes := members.NodeIDs(s)
	short := func(name string) bool {
		r := lastReport(nodes[name])
		return !hasSpaceForAWeek(r)
	}
	for _, g := range s.Groups() {
		if g.Origin == meta.RuleOutdated && s.QuotaOf(g.ID) == 0 && !slices.ContainsFunc(g.Replicas, short) && len(cmds) < proposalsMax {
			cmds = append(cmds, &meta.AdoptDefault{Group: g.ID})
		}
	}
	return cmds
}

// hasSpaceForAWeek reports whether 30% of a node's disk is free, and a week of points of all its
// groups fits in half of the free space. A week is estimated at twice the stored size, which holds
// if a quarter of all content is replaced each day.
func hasSpaceForAWeek(r members.Report) bool {
	return r.DiskBytes > 0 && r.FreeBytes >= r.DiskBytes/10*3 && 2*r.PackBytes <= r.FreeBytes/2
}

// scannedPerRound is how many points of a group the leader checks against a calendar rule per
// round, on average.
const scannedPerRound = 256

// retentionScans spaces out the scans of all points that a calendar rule needs, so that the average
// cost of a round does not depend on the number of points. In exchange, an expired point stays one
// more round for every scannedPerRound points. It maps each group to its next scan.
type retentionScans map[ident.GroupID]nextScan

type nextScan struct {
	rule   meta.Rule
	rounds int
	idle   groupVersion // no scan is needed while the group has this version, even if a disk advances; zero: one is
}

// groupVersion changes with everything that decides which points of a group are kept, except for
// its disks: commits, names, pins and locks.
type groupVersion struct{ number, descriptions uint64 }

// excess returns meta.State.Excess if the group's scan is due or its rule has changed, and nil
// otherwise. An idle group is never due.
func (t retentionScans) excess(s *meta.State, g meta.Group, limit int, inUse func(uint64) bool) []uint64 {
	rule, now := s.RuleOf(g.ID), groupVersion{g.Number, s.MetadataVersion()}
	if r := t[g.ID]; r.rule == rule && (r.rounds > 0 || r.idle == now) {
		t[g.ID] = nextScan{rule, max(r.rounds-1, 0), r.idle}
		return nil
	}

	next := nextScan{rule: rule, idle: now}
	drop := s.Excess(g.ID, limit, func(number uint64) bool {
		next.idle = groupVersion{}
		return inUse(number)
	})
	if len(drop) == limit {
		next.idle = groupVersion{}
	} else if rule != (meta.Rule{Last: rule.Last}) {
		next.rounds = (g.Points - len(drop)) / scannedPerRound
	}

	t[g.ID] = next
	return drop
}

// tickInterval is how often the leader advances the clocks of retention locks.
const tickInterval = time.Minute

// lockClock measures the time of retention locks while a node leads. Time that is lost through a
// change of leader or a failed proposal makes locks last longer. No time is counted twice.
type lockClock struct {
	since  time.Time
	groups []ident.GroupID // the groups that were locked at that time
}

// tick returns the command that is due, if any. now must have a monotonic reading, so it must not
// come from the configurable wall clock.
func (c *lockClock) tick(s *meta.State, now time.Time, stored func(ident.GroupID) uint64) (cmds []meta.Command) {
	passed := now.Sub(c.since).Truncate(time.Second)
	switch {
	case len(c.groups) == 0:
		c.since = now
	case passed < tickInterval:
		return nil
	default:
		cmd := &meta.Tick{Seconds: uint32(passed / time.Second)}
		for _, id := range c.groups {
			cmd.Groups = append(cmd.Groups, meta.TickGroup{Group: id, Stored: stored(id)})
		}
		cmds, c.since, c.groups = append(cmds, cmd), c.since.Add(passed), nil
	}

	for _, g := range s.Groups() {
		if s.HasLock(g.ID) {
			c.groups = append(c.groups, g.ID)
		}
	}

	return cmds
}
