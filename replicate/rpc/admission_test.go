package rpc

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// simulatedLane drives an admission as a connection of a given rate does.
type simulatedLane struct {
	admission
	bytesPerSecond int64
	clock          time.Time
	backlogs       map[*Traffic]bool // these groups replace each finished request by a new one
}

func (l *simulatedLane) queue(group *Traffic, weight float64, size int64) *transfer {
	t := &transfer{traffic: group, ticket: tickets.Add(1), weight: weight, size: size, admitted: make(chan struct{})}
	l.begin(t)
	return t
}

// addBacklog adds a group that always has the given bytes in flight.
func (l *simulatedLane) addBacklog(weight float64, packBytes, inFlight int64) *Traffic {
	group := new(Traffic)
	l.backlogs[group] = true
	for range inFlight / packBytes {
		l.queue(group, weight, packBytes)
	}
	return group
}

// step writes one frame, and answers the requests that are complete.
func (l *simulatedLane) step() {
	l.clock = l.clock.Add(smallBytes * time.Second / time.Duration(l.bytesPerSecond))
	l.noteWritten(smallBytes, l.clock)

	for _, t := range slices.Clone(l.active) {
		if t.left() > 0 {
			continue
		}
		l.end(t, true, 0)
		if l.backlogs[t.traffic] {
			l.queue(t.traffic, t.weight, t.size)
		}
	}
}

func (l *simulatedLane) carry(bytes int64) {
	for range bytes / smallBytes {
		l.step()
	}
}

func newSimulatedLane(bytesPerSecond int64) *simulatedLane {
	return &simulatedLane{bytesPerSecond: bytesPerSecond, backlogs: make(map[*Traffic]bool)}
}

// The bytes in flight grow with the number of cores, and must not decide how long a flush takes.
func TestLittleDataPassesBacklogs(t *testing.T) {
	for _, c := range []struct{ rate, groups, packBytes, inFlight int64 }{
		{10e6 / 8, 1, 1 << 20, 32 << 20},
		{10e6 / 8, 1, 1 << 20, 256 << 20},
		{10e6 / 8, 1, 8 << 20, 256 << 20},
		{10e6 / 8, 16, 1 << 20, 256 << 20},
		{100e6 / 8, 4, 1 << 20, 256 << 20},
		{100e6 / 8, 4, 8 << 20, 256 << 20},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			lane := newSimulatedLane(c.rate)
			for range c.groups {
				lane.addBacklog(100, c.packBytes, c.inFlight/c.groups)
			}
			lane.carry((c.groups + 4) * 5 << 20) // until the backlogs have used up their idleCredit

			little := new(Traffic)
			first, second := lane.queue(little, 100, 1<<20), lane.queue(little, 100, 1<<20)
			others := -first.size - second.size
			for ; first.left()+second.left() > 0; others += smallBytes {
				lane.step()
			}

			if others > 2*c.rate {
				t.Errorf("the others sent %d bytes meanwhile, and the line carries %d in a second", others, c.rate)
			}
		})
	}
}

func TestBacklogsShareALaneByWeight(t *testing.T) {
	for _, weight := range []float64{10, 100, 300} {
		lane := newSimulatedLane(10e6 / 8)
		other := lane.addBacklog(100, 1<<20, 32<<20)
		lane.carry(32 << 20) // the past earns the newcomer nothing beyond idleCredit
		before := other.Sent.Load()

		const total = 256 << 20
		group := lane.addBacklog(weight, 768<<10, 3<<20)
		lane.carry(total)

		got, want := float64(group.Sent.Load())/total, weight/(weight+100)
		if got < want-0.02 || got > want+0.02 {
			t.Errorf("weight %v: %.3f of the line, want %.3f; the other sent %d", weight, got, want, other.Sent.Load()-before)
		}
	}
}

// A request that arrives late, or is repeated, keeps its place among those of its group.
func TestRequestsAreAdmittedInTheOrderOfTheirTickets(t *testing.T) {
	group := new(Traffic)
	var calls []*transfer
	for range 4 {
		calls = append(calls, &transfer{
			traffic:  group,
			ticket:   ticketOf(WithTicket(t.Context())),
			weight:   100,
			size:     1 << 20,
			admitted: make(chan struct{}),
		})
	}

	var lane admission
	for _, i := range []int{0, 3, 1, 2} {
		lane.begin(calls[i])
	}
	for i, call := range calls {
		if len(lane.active) != 1 || lane.active[0] != call {
			t.Fatalf("request %d is not the only one that is admitted", i)
		}
		lane.end(call, false, 0)
	}
}
