package nbd

import "github.com/weirstor/weir/target"

// execute serves the requests that parse has collected in l: first the writes, batched, and then
// the other commands. Requests that are in flight together may be served in any order; proto.md,
// "Ordering of messages and writes". It returns false if another goroutine became the leader
// meanwhile. The requests that remained in l are then answered, and the caller must stop using l.
func (c *conn) execute(l *lane) bool {
	l.next.Store(0)
	c.count(&l.tally)
	if l.turn != nil {
		c.store(l)
	}
	if len(l.plain.ops) > 0 {
		c.batch(l, &l.plain)
	}

	if len(l.sync.ops) > 0 {
		c.sendLane(l) // do not hold earlier replies back during the sync
		c.batch(l, &l.sync)
	}

	c.serveRest(l)
	c.sendLane(l)
	l.rest = l.rest[:0]
	return !l.lost
}

// enter marks the start of a device call by the leader, and leave marks its end. If the call takes
// too long, the monitor may start a new leader.
func (c *conn) enter(l *lane) {
	if l.lost {
		return
	}
	l.entered, l.done = now(), l.out
	c.busy.Store(l.entered)
	c.monitor.watch()
}

// leave marks the end of a device call. If a new leader has taken over, it sets l.lost and drops
// the replies that the new leader sends.
func (c *conn) leave(l *lane) {
	if l.lost || c.busy.CompareAndSwap(l.entered, 0) {
		return
	}
	c.role.Lock() // wait until replaceLeader has finished copying from this lane
	l.lost = true
	c.role.Unlock()
	l.out = l.out[:copy(l.out, l.out[len(l.done):])]
}

// batch stores the writes in w and appends their replies to l.out.
func (c *conn) batch(l *lane, w *writes) {
	c.enter(l)
	target.WriteBatch(c.dev, w.ops)
	c.leave(l)
	for i := range w.ops {
		l.out = c.finish(l.out, &w.reqs[i], w.ops[i].Err)
	}
	w.reset()
}

// serveRest serves l.rest in order, each request inline or through a worker. It skips requests that
// the monitor has moved to a new leader.
func (c *conn) serveRest(l *lane) {
	for {
		i := l.next.Add(1) - 1
		if i >= int64(len(l.rest)) {
			return
		}

		r := &l.rest[i]
		if r.refused != nil {
			l.out = c.finish(l.out, r, r.refused)
			continue
		}

		p := &c.paces[kindOf(r.cmd)]
		if !p.inPlace.Load() {
			c.sendLane(l) // dispatch may wait for a worker
			c.dispatch(*r)
			continue
		}

		if r.cmd == cmdFlush {
			c.sendLane(l)
		}

		c.inPlace(l, r)
		p.observe(now() - l.entered)
	}
}

// inPlace executes r inline and appends the reply to l.out. A reply that is too large for l.out is
// sent separately.
func (c *conn) inPlace(l *lane, r *request) {
	need := replySize(r)
	if need > outBytes {
		c.executeLarge(l, r, need)
		return
	}
	if cap(l.out)-len(l.out) < need {
		c.sendLane(l)
	}
	c.enter(l)
	l.out = c.answer(l.out, r)
	c.leave(l)
}

// executeLarge executes a request with a large reply inline, and sends the reply from a separate
// buffer.
func (c *conn) executeLarge(l *lane, r *request, need int) {
	c.sendLane(l)
	g, err := c.acquire(need)
	if err != nil {
		return // the connection is broken
	}

	v := getBuffer(need)
	c.enter(l)
	v.b = c.answer(v.b, r)
	c.leave(l)
	c.send(v.b)
	v.free()
	c.budget.release(g)
}

// sendLane sends the replies collected in l.
func (c *conn) sendLane(l *lane) {
	c.send(l.out)
	l.out = l.out[:0]
}

// requestCounts counts requests that were parsed.
type requestCounts struct {
	requests, read, written uint64 // read and written in bytes
	flushes                 uint64
	modified                bool
}

func (t *requestCounts) add(r *request) {
	t.requests++
	if r.cmd == cmdFlush || r.flags&cmdFlagFUA != 0 {
		t.flushes++
	}

	if r.refused == nil && r.cmd == cmdRead {
		t.read += r.n
	} else if r.refused == nil && r.cmd == cmdWrite {
		t.written += r.n
	}

	modifies := r.cmd == cmdWrite || r.cmd == cmdTrim || r.cmd == cmdWriteZeroes
	if modifies && r.refused == nil {
		t.modified = true
	}
}

// count adds t to the connection's statistics and clears t.
func (c *conn) count(t *requestCounts) {
	c.stats.requests.Add(t.requests)
	if t.flushes > 0 {
		c.stats.flushes.Add(t.flushes)
	}
	if t.written > 0 {
		c.stats.written.Add(t.written)
	}
	if t.modified && !c.stats.modified.Load() {
		c.stats.modified.Store(true)
	}
	if t.read > 0 {
		c.stats.read.Add(t.read)
	}

	*t = requestCounts{}
}

// leaveLane releases the queue position and the memory of a lane when its goroutine exits.
func (c *conn) leaveLane(l *lane) {
	l.leave()
	c.budget.release(l.grant)
	if l.arena != nil {
		arenas.Put(l.arena)
	}
}
