package contact

import (
	"sync"
	"time"
)

const (
	// blur is how much younger a call may seem for having been passed on between nodes.
	blur = 5 * time.Second
	// pauseMax is the longest gap between two ticks of a node that runs. One that was frozen for longer has not listened.
	pauseMax = 10 * time.Second
	// gatewaysMax bounds a Book; beyond it the gateway that was not heard for longest is forgotten.
	gatewaysMax = 4096
)

// Book holds the latest call of each gateway that a node knows of. Safe for concurrent use.
type Book struct {
	now func() time.Time

	mu struct {
		sync.Mutex
		calls  map[string]entry
		since  time.Time // the node has listened without a pause
		ticked time.Time
		urgent bool // a gateway came, left or moved since the last tick
	}
}

type entry struct {
	at     time.Time
	stamp  int64
	report *Report
}

// ended is the part of a report that has to outlive a crash of the node: without it, the gateway would be waited for.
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

// NewBook returns an empty Book that listens from now on. now has to be monotonic, as time.Now is.
func NewBook(now func() time.Time) *Book {
	b := &Book{now: now}
	b.mu.calls, b.mu.since, b.mu.ticked = make(map[string]entry), now(), now()
	return b
}

// Hear notes a call that arrives now; r is nil when the gateway says nothing of itself, and is the Book's from here on.
func (b *Book) Hear(gateway string, r *Report) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now, last := b.now(), b.mu.calls[gateway]
	if r == nil && last.report != nil && now.Sub(last.at) < blur {
		return // a question of a command, between two reports
	}
	b.putLocked(gateway, entry{at: now, stamp: max(last.stamp+1, now.UnixNano()), report: r})
}

// Merge takes in what another node knows, where that is newer.
func (b *Book) Merge(calls []Call) {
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

// after orders two calls. Ages decide where they can, since stamps begin at the clocks of different nodes. A call that comes back
// from another node keeps its age: it would grow younger with each round.
func (e entry) after(o entry) bool {
	if d := e.at.Sub(o.at); e.stamp != o.stamp && d.Abs() > blur {
		return d > 0
	}
	return e.stamp > o.stamp
}

func (b *Book) putLocked(gateway string, e entry) {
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
func (b *Book) Calls() []Call {
	b.mu.Lock()
	defer b.mu.Unlock()
	now, calls := b.now(), make([]Call, 0, len(b.mu.calls))
	for name, e := range b.mu.calls {
		calls = append(calls, e.call(name, now))
	}
	return calls
}

// Of judges a gateway for a cluster that has listened for so long. Its state is never Moved: that is said of groups.
func (b *Book) Of(gateway string, listened time.Duration) Contact {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := Call{Gateway: gateway}
	if e, known := b.mu.calls[gateway]; known {
		c = e.call(gateway, b.now())
	}
	return Contact{State: judge(c, listened), Call: c}
}

// Listened is how long this node has listened without a pause. Keep has to run.
func (b *Book) Listened() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now := b.now(); now.Sub(b.mu.ticked) <= pauseMax {
		return now.Sub(b.mu.since)
	}
	return 0
}

// tick notes that the node runs, and reports whether the Book should be saved at once.
func (b *Book) tick() (urgent bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	if now.Sub(b.mu.ticked) > pauseMax {
		b.mu.since = now
	}
	urgent, b.mu.urgent, b.mu.ticked = b.mu.urgent, false, now
	return urgent
}
