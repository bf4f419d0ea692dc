package nbd

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	monitorTick = 5 * time.Millisecond
	stuckAfter  = 5 * time.Millisecond // a leader that is blocked in an inline call for longer is replaced
	quietTicks  = 20                   // idle ticks after which the monitor sleeps
)

// monitor replaces leaders that are blocked in a command that was expected to be fast. Each server
// has one monitor goroutine, which sleeps while all connections are idle.
type monitor struct {
	asleep atomic.Bool
	wake   chan struct{}
	stop   chan struct{}
	done   chan struct{}

	mu    sync.Mutex
	conns map[*conn]struct{}
}

func newMonitor() *monitor {
	m := &monitor{
		wake:  make(chan struct{}, 1),
		stop:  make(chan struct{}),
		done:  make(chan struct{}),
		conns: make(map[*conn]struct{}),
	}
	go m.run()
	return m
}

func (m *monitor) add(c *conn) {
	m.mu.Lock()
	m.conns[c] = struct{}{}
	m.mu.Unlock()
}

func (m *monitor) remove(c *conn) {
	m.mu.Lock()
	delete(m.conns, c)
	m.mu.Unlock()
}

// close stops the monitor's goroutine. All connections must have been removed.
func (m *monitor) close() {
	close(m.stop)
	<-m.done
}

// watch makes sure that the monitor is awake.
func (m *monitor) watch() {
	if m.asleep.Load() && m.asleep.CompareAndSwap(true, false) {
		select {
		case m.wake <- struct{}{}:
		default:
		}
	}
}

func (m *monitor) run() {
	defer close(m.done)
	ticker := time.NewTicker(monitorTick)
	defer ticker.Stop()

	quiet := 0
	for {
		select {
		case <-m.stop:
			return
		case <-ticker.C:
		}

		if m.check() {
			quiet = 0
			continue
		}

		if quiet++; quiet < quietTicks {
			continue
		}

		quiet = 0
		ticker.Stop()
		if !m.sleep() {
			return
		}

		ticker.Reset(monitorTick)
	}
}

// sleep blocks until a connection has work. It returns false if the monitor is being stopped.
func (m *monitor) sleep() bool {
	m.asleep.Store(true)
	if m.check() && m.asleep.CompareAndSwap(true, false) {
		return true
	}
	select {
	case <-m.wake:
		return true
	case <-m.stop:
		return false
	}
}

// check replaces every blocked leader, and reports whether any leader was in a device call.
func (m *monitor) check() bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	active, t := false, now()
	for c := range m.conns {
		since := c.busy.Load()
		if since == 0 {
			continue
		}
		active = true
		if t-since > int64(stuckAfter) {
			c.replaceLeader(since)
		}
	}

	return active
}

// replaceLeader starts a new leader for c, provided that the current leader is still in the call
// that began at since and that the budget allows another lane. The new leader takes over the
// unparsed bytes, the commands that have not been started, and the unsent replies.
func (c *conn) replaceLeader(since int64) {
	c.role.Lock()
	defer c.role.Unlock()

	g, ok := c.budget.tryAcquire(laneBytes)
	if !ok {
		c.stopped.Store(true)
		return
	}

	if !c.busy.CompareAndSwap(since, 0) {
		c.budget.release(g)
		return
	}

	old, l := c.role.lane, c.newLane()
	l.grant, old.grant = old.grant, g // the old lane ends first, so it releases the new grant
	l.end = copy(l.in, old.in[old.pos:old.end])
	l.skip, l.refused = old.skip, old.refused
	l.over, l.bad, l.big = old.over, old.bad, old.big
	l.out = append(l.out, old.done...)
	l.late = 2 // one pass for the window, and one for the data that has reached the socket meanwhile
	c.claim(old, l)
	c.role.lane = l
	c.others.Add(1)

	go func() {
		defer c.others.Done()
		c.lead(l)
	}()
}

// claim moves the commands that the old leader has not started from old to l, and marks the kind of
// the blocked command as slow.
func (c *conn) claim(old, l *lane) {
	n := int64(len(old.rest))
	begun := min(old.next.Swap(n), n)
	if begun > 0 {
		c.paces[kindOf(old.rest[begun-1].cmd)].stuck()
	}
	l.rest = append(l.rest, old.rest[begun:n]...)
}
