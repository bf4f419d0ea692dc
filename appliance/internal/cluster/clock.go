package cluster

import (
	"time"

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
