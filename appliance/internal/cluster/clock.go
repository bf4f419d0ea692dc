package cluster

import (
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// lastingPolls is the number of successive polls after which a difference of the clocks is reported.
const lastingPolls = 5

// clockDifference measures how far this process's clock is ahead of the leader's.
type clockDifference struct {
	ahead time.Duration
	polls int // successive polls that have shown a difference
}

// observe records a poll that began and ended at the given times. leader is the leader's clock in
// the reply, in Unix nanoseconds, or 0. Only what the duration of the poll cannot explain counts, so
// a slow link is not taken for a wrong clock.
func (d *clockDifference) observe(began, ended time.Time, leader int64) {
	theirs := time.Unix(0, leader)
	d.ahead = max(began.Sub(theirs), 0) + min(ended.Sub(theirs), 0)
	d.polls++
	if leader == 0 || d.ahead.Abs() <= rpc.ClockTolerance {
		d.polls = 0
	}
}

// lastingSeconds returns the difference, or 0 if it has not lasted.
func (d *clockDifference) lastingSeconds() int64 {
	if d.polls < lastingPolls {
		return 0
	}
	return int64(d.ahead.Round(time.Second) / time.Second)
}

// leaderClock is a reading of the leader's clock. The zero value means that there is none.
type leaderClock struct {
	shown    time.Time
	received time.Time     // for its monotonic reading
	took     time.Duration // of the poll, which bounds the age of the reading on its arrival
}

// ahead returns how far a clock that shows own is ahead of the leader's, a given time after the
// reading has arrived. It returns 0 within the tolerance, in which points keep the gateway's time.
func (l leaderClock) ahead(own time.Time, since time.Duration) time.Duration {
	ahead := own.Sub(l.shown.Add(since))
	agrees := ahead >= -rpc.ClockTolerance && ahead <= rpc.ClockTolerance+l.took
	if l.shown.IsZero() || agrees {
		return 0
	}
	return ahead
}

// Now returns the present by the cluster's clock, which dates the recovery points. Until a leader
// has shown its clock, Now uses that of this process.
func (c *Client) Now() time.Time {
	own := c.proc.Clock.Now()
	return own.Add(-c.clockAhead(own))
}

func (c *Client) clockAhead(own time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.leader.ahead(own, time.Since(c.mu.leader.received))
}

// gatewayAhead returns how far the clock of a group's gateway is ahead of the cluster's at present.
// isGateway is set if this process is that gateway.
func (c *Client) gatewayAhead(id ident.GroupID, isGateway bool) time.Duration {
	if isGateway {
		return c.clockAhead(c.proc.Clock.Now())
	}

	group, _, _ := c.LatestOf(id) // without a status, no difference is known
	return time.Duration(group.GetContact().GetClockAheadSeconds()) * time.Second
}
