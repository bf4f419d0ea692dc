package leader

import (
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
)

// defaultRuleUpgrades gives the default rule to groups that have the one of an earlier version, where room is not short: what was not kept can
// not be had later, and more points do harm only by the room they take.
func defaultRuleUpgrades(s *meta.State, lastReport func(id string) members.Report) (cmds []meta.Command) {
	nodes := members.NodeIDs(s)
	short := func(name string) bool {
		r := lastReport(nodes[name])
		return !hasSpaceForAWeek(r)
	}
	for _, g := range s.Groups() {
		if g.Origin == meta.RuleOutdated && s.QuotaOf(g.ID) == 0 && !slices.ContainsFunc(g.Replicas, short) && len(cmds) < movesMax {
			cmds = append(cmds, &meta.AdoptDefault{Group: g.ID})
		}
	}
	return cmds
}

// hasSpaceForAWeek reports whether 30 % of a node's disk are free, and a week of points of all its groups fits into half of that. The week is
// taken for twice what the node stores: so it is when a quarter of all content is replaced each day.
func hasSpaceForAWeek(r members.Report) bool {
	return r.DiskBytes > 0 && r.FreeBytes >= r.DiskBytes/10*3 && 2*r.PackBytes <= r.FreeBytes/2
}

// scannedPerRound is how many points of a group the leader checks against the calendar in a round of housekeeping, on the mean.
const scannedPerRound = 256

// retentionScans spaces the walks over all points that a rule with a calendar takes, so that a round costs the same however many points there are.
// Points then stay a little longer: a round for each walkedPerRound points. It has the groups that wait.
type retentionScans map[ident.GroupID]nextScan

type nextScan struct {
	rule   meta.Rule
	rounds int
	idle   groupVersion // at which a walk has found nothing to delete, now or when a disk moves on; zero: it has
}

// groupVersion changes with all that decides which points of a group stay, but for its disks: commits, names, pins, locks.
type groupVersion struct{ number, descriptions uint64 }

// excess is meta.State.Excess when it is the group's turn, or when its rule has changed. A group in which nothing happens has no turn.
func (t retentionScans) excess(s *meta.State, g meta.Group, limit int, inUse func(uint64) bool) []uint64 {
	rule, now := s.RuleOf(g.ID), groupVersion{g.Number, s.Descriptions()}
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

// tickInterval is how often the leader moves the clocks of locks.
const tickInterval = time.Minute

// lockClock measures the time of locks while a node leads. Time that is lost, with the lead or with a proposal, makes locks last longer;
// none is counted twice.
type lockClock struct {
	since  time.Time
	groups []ident.GroupID // that were locked then
}

// tick returns the command that is due, if one is. now must have a monotonic reading, so it is never that of Options.Now.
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
		if g.LockDays > 0 {
			c.groups = append(c.groups, g.ID)
		}
	}
	return cmds
}
