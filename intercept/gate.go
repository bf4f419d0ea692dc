package intercept

import (
	"slices"
	"sync"
	"sync/atomic"
)

// writeGate holds the writes of one volume before they have chosen a log. Those that waited go through one at a time, in the order in which they
// came, and nobody passes them (G12). The zero gate is open. It calls nothing.
type writeGate struct {
	busy atomic.Bool // held, or there is a queue

	mu     sync.Mutex
	held   bool
	inside int           // writers that were let in and have not left
	empty  chan struct{} // to be closed when nobody is inside; nil: nobody asks
	queue  []*ticket     // the first one may be inside
}

// ticket is a writer in the queue of a gate.
type ticket struct {
	admitted chan struct{} // closed when it is inside
	inside   bool
}

// enter never waits. With nil the caller is inside; otherwise once the ticket says so. It leaves in any case.
func (g *writeGate) enter() *ticket {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.busy.Load() {
		g.inside++
		return nil
	}
	t := &ticket{admitted: make(chan struct{})}
	g.queue = append(g.queue, t)
	return t
}

// leave takes what enter returned.
func (g *writeGate) leave(t *ticket) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if t == nil || t.inside {
		g.inside--
	}
	if i := slices.Index(g.queue, t); i >= 0 {
		g.queue = slices.Delete(g.queue, i, i+1)
	}
	if g.busy.Load() {
		g.serveLocked()
	}
}

// hold lets nobody in until release. The channel is closed when nobody is inside.
func (g *writeGate) hold() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	empty := make(chan struct{})
	g.held, g.empty = true, empty
	g.serveLocked()
	return empty
}

func (g *writeGate) release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.held, g.empty = false, nil
	g.serveLocked()
}

func (g *writeGate) serveLocked() {
	if g.empty != nil && g.inside == 0 {
		close(g.empty)
		g.empty = nil
	}
	if !g.held && len(g.queue) > 0 && !g.queue[0].inside {
		g.queue[0].inside = true
		g.inside++
		close(g.queue[0].admitted)
	}
	g.busy.Store(g.held || len(g.queue) > 0)
}
