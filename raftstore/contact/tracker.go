package contact

import (
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

const (
	// relaySkew is how much more recent a call may appear because it was relayed between nodes.
	relaySkew = 5 * time.Second
	// pauseMax is the longest normal gap between two ticks. After a longer gap, the node was paused
	// and may have missed calls.
	pauseMax = 10 * time.Second
	// gatewaysMax is the capacity of a Tracker. Beyond it, the gateway with the oldest contact is
	// evicted.
	gatewaysMax = 4096
)

// Tracker holds the latest call of each gateway that a node knows of. Safe for concurrent use.
type Tracker struct {
	now func() time.Time

	mu struct {
		sync.Mutex
		calls  map[string]entry
		since  time.Time // start of the period in which the node has run without a pause
		ticked time.Time
		urgent bool // a gateway appeared, stopped or moved since the last tick
	}
}

type entry struct {
	at     time.Time
	stamp  int64
	report *Report
}

// ended returns the part of a report that must survive a crash of the node. Without it, the cluster
// would wait for a gateway that has stopped or moved.
func (e entry) ended() (end ending) {
	if e.report == nil {
		return end
	}
	end.moved, end.leaving = e.report.Moved, e.report.Leaving
	for _, g := range e.report.More {
		if g.Moved {
			end.moreMoved++
		}
	}
	return end
}

type ending struct {
	moved, leaving bool
	moreMoved      int
}

func (e entry) call(gateway string, now time.Time) Call {
	return Call{Gateway: gateway, Stamp: e.stamp, Age: now.Sub(e.at), Report: e.report}
}

// NewTracker returns an empty Tracker whose listening period starts now. now must be monotonic, as
// time.Now is.
func NewTracker(now func() time.Time) *Tracker {
	b := &Tracker{now: now}
	b.mu.calls, b.mu.since, b.mu.ticked = make(map[string]entry), now(), now()
	return b
}

// Record records a call that has just arrived. r is nil if the call had no report. The Tracker
// takes ownership of r.
func (b *Tracker) Record(gateway string, r *Report) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now, last := b.now(), b.mu.calls[gateway]
	if r == nil && last.report != nil && now.Sub(last.at) < relaySkew {
		return // a call made by a command, between two periodic reports
	}
	b.putLocked(gateway, entry{at: now, stamp: max(last.stamp+1, now.UnixNano()), report: r})
}

// RecordResumed records that a gateway writes to a group again. If its latest report says that the
// group was cut over, that part is withdrawn, because the gateway may be lost before it reports
// again.
func (b *Tracker) RecordResumed(gateway string, group ident.UUID) {
	b.mu.Lock()
	defer b.mu.Unlock()

	last := b.mu.calls[gateway]
	if said, _ := last.report.Of(group); !said.Moved {
		return
	}

	now := b.now()
	b.putLocked(gateway, entry{at: now, stamp: max(last.stamp+1, now.UnixNano()), report: last.report.resumed(group)})
}

// Merge adds the calls that another node knows of, if they are newer than the Tracker's.
func (b *Tracker) Merge(calls []Call) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	for _, c := range calls {
		e := entry{at: now.Add(-max(c.Age, 0)), stamp: c.Stamp, report: c.Report}
		if last, known := b.mu.calls[c.Gateway]; !known || e.after(last) {
			b.putLocked(c.Gateway, e)
		}
	}
}

// after reports whether e is a later call than o. It compares times if they differ by more than
// relaySkew, because stamps are based on the clocks of different nodes. A call that is relayed back
// with the same stamp is never later, since it would otherwise appear more recent with each round.
func (e entry) after(o entry) bool {
	if d := e.at.Sub(o.at); e.stamp != o.stamp && d.Abs() > relaySkew {
		return d > 0
	}
	return e.stamp > o.stamp
}

func (b *Tracker) putLocked(gateway string, e entry) {
	last, known := b.mu.calls[gateway]
	b.mu.urgent = b.mu.urgent || !known || last.ended() != e.ended()
	b.mu.calls[gateway] = e

	if len(b.mu.calls) <= gatewaysMax {
		return
	}

	for name, o := range b.mu.calls {
		if o.at.Before(e.at) {
			gateway, e = name, o
		}
	}

	delete(b.mu.calls, gateway)
}

// Calls returns the latest call of each gateway, in no order.
func (b *Tracker) Calls() []Call {
	b.mu.Lock()
	defer b.mu.Unlock()
	now, calls := b.now(), make([]Call, 0, len(b.mu.calls))
	for name, e := range b.mu.calls {
		calls = append(calls, e.call(name, now))
	}
	return calls
}

// Of returns the state of a gateway, given how long the cluster has been listening. The state is
// never Moved, which applies only to groups.
func (b *Tracker) Of(gateway string, listened time.Duration) Contact {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := Call{Gateway: gateway}
	if e, known := b.mu.calls[gateway]; known {
		c = e.call(gateway, b.now())
	}
	return Contact{State: stateOf(c, listened), Call: c}
}

// ListeningTime returns how long this node has been running without a pause. It requires SaveLoop
// to be running.
func (b *Tracker) ListeningTime() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now := b.now(); now.Sub(b.mu.ticked) <= pauseMax {
		return now.Sub(b.mu.since)
	}
	return 0
}

// tick records that the node is running, and reports whether the Tracker should be saved
// immediately.
func (b *Tracker) tick() (urgent bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	if now.Sub(b.mu.ticked) > pauseMax {
		b.mu.since = now
	}
	urgent, b.mu.urgent, b.mu.ticked = b.mu.urgent, false, now
	return urgent
}
