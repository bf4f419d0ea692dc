package pair

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/pair/vote"
)

// leasePoll is the interval at which a reply that waits for the lease checks it again.
const leasePoll = 5 * time.Millisecond

// sinceBoot reads a clock that, unlike Go's monotonic one, also runs while the machine is
// suspended.
func sinceBoot() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) // Linux always has this clock
	return time.Duration(now.Nano())
}

// hasLease reports whether the partner cannot have taken over yet.
func (s *Supervisor) hasLease() bool {
	c := s.leased.Load()
	return c == nil || sinceBoot() < time.Duration(c.echoed.Load())+vote.Lease
}

// AwaitLease blocks while the partner may have taken over. The gateway calls it before each reply
// to a host, so that no host reads data that the partner has overwritten since. If the partner did
// take over, the process ends.
func (s *Supervisor) AwaitLease() {
	s.endProbation()
	for !s.hasLease() {
		time.Sleep(leasePoll)
	}
}
