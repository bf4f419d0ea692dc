package intercept

import (
	"slices"
	"sync"
	"sync/atomic"
)

// writeGate can block the writes to one volume before they have chosen a log. Blocked writers are then admitted one at a time
// in arrival order, and no later writer overtakes them (guarantee G12). The zero value is an open gate. It calls no other
// component.
type writeGate struct {
	busy atomic.Bool // the gate is held or has a queue

	mu     sync.Mutex
	held   bool
	inside int           // number of admitted writers that have not left
	empty  chan struct{} // closed when inside reaches 0; nil if nobody waits for that
	queue  []*ticket     // the first ticket may already be admitted
}

// ticket represents a writer in the queue of a writeGate.
type ticket struct {
	admitted chan struct{} // closed when the writer is admitted
	inside   bool
}

// enter admits the caller and returns nil, or queues it and returns a ticket to wait on. It never blocks. In both cases the
// caller must call leave.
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

// leave ends a write. t is the result of enter.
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

// hold blocks new writers until release is called. The returned channel is closed when all admitted writers have left.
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
