package leader

import (
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
)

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
