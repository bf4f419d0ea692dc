package nbd

import "github.com/weirstor/weir/target"

// execute serves the requests that parse has collected in a lane: first the writes, batched, and
// then the other commands. Requests that are in flight together may be served in any order;
// proto.md, "Ordering of messages and writes". It returns false if another goroutine became the
// leader meanwhile. The requests that remained in the lane are then answered, and the caller must
// stop using it.
func (c *conn) execute(lane *lane) bool {
	lane.next.Store(0)
	c.count(&lane.tally)
	if lane.turn != nil {
		c.store(lane)
	}
	if len(lane.plain.ops) > 0 {
		c.batch(lane, &lane.plain)
	}

	// The replies that are ready must not wait for the sync.
	if len(lane.sync.ops) > 0 {
		c.sendLane(lane)
		c.batch(lane, &lane.sync)
	}

	c.serveRest(lane)
	c.sendLane(lane)
	lane.rest = lane.rest[:0]
	return !lane.lost
}

// enter marks the start of a device call by the leader, and leave marks its end. If the call takes
// too long, the monitor may start a new leader.
func (c *conn) enter(l *lane) {
	if l.lost {
		return
	}
	l.entered = now()
	l.done = l.out
	c.busy.Store(l.entered)
	c.monitor.watch()
}

// leave marks the end of a device call. If a new leader has taken over, it sets lane.lost and
// drops the replies that the new leader sends.
func (c *conn) leave(lane *lane) {
	if lane.lost || c.busy.CompareAndSwap(lane.entered, 0) {
		return
	}

	// replaceLeader copies from this lane while it holds the lock, so the lane must not change
	// before the lock is free.
	c.role.Lock()
	lane.lost = true
	c.role.Unlock()

	lane.out = lane.out[:copy(lane.out, lane.out[len(lane.done):])]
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

// serveRest serves lane.rest in order, each request inline or through a worker. It skips
// requests that the monitor has moved to a new leader.
func (c *conn) serveRest(lane *lane) {
	for {
		i := lane.next.Add(1) - 1
		if i >= int64(len(lane.rest)) {
			return
		}

		req := &lane.rest[i]
		if req.refused != nil {
			lane.out = c.finish(lane.out, req, req.refused)
			continue
		}

		// A kind of request that has been slow goes to a worker, so that it does not block the
		// connection. The replies that are ready must not wait for a free worker, or for a flush.
		pace := &c.paces[kindOf(req.cmd)]
		if !pace.inPlace.Load() {
			c.sendLane(lane)
			c.dispatch(*req)
			continue
		}

		if req.cmd == cmdFlush {
			c.sendLane(lane)
		}

		c.inPlace(lane, req)
		pace.observe(now() - lane.entered)
	}
}

// inPlace executes req inline and appends the reply to lane.out. A reply that is too large for
// lane.out is sent separately.
func (c *conn) inPlace(lane *lane, req *request) {
	need := replySize(req)
	if need > outBytes {
		c.executeLarge(lane, req, need)
		return
	}
	if cap(lane.out)-len(lane.out) < need {
		c.sendLane(lane)
	}

	c.enter(lane)
	lane.out = c.answer(lane.out, req)
	c.leave(lane)
}

// executeLarge executes a request with a large reply inline, and sends the reply from a separate
// buffer.
func (c *conn) executeLarge(lane *lane, req *request, need int) {
	c.sendLane(lane)
	granted, err := c.acquire(need)
	if err != nil {
		return // the connection is broken
	}

	reply := getBuffer(need)
	c.enter(lane)
	reply.b = c.answer(reply.b, req)
	c.leave(lane)

	c.send(reply.b)
	reply.free()
	c.budget.release(granted)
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

func (t *requestCounts) add(req *request) {
	t.requests++
	if req.cmd == cmdFlush || req.flags&cmdFlagFUA != 0 {
		t.flushes++
	}

	if req.refused != nil {
		return
	}

	switch req.cmd {
	case cmdRead:
		t.read += req.n
	case cmdWrite:
		t.written += req.n
		t.modified = true
	case cmdTrim, cmdWriteZeroes:
		t.modified = true
	}
}

// count adds tally to the connection's statistics and clears tally.
func (c *conn) count(tally *requestCounts) {
	c.stats.requests.Add(tally.requests)

	// Atomic writes are costly, so those that would change nothing are skipped.
	if tally.flushes > 0 {
		c.stats.flushes.Add(tally.flushes)
	}
	if tally.written > 0 {
		c.stats.written.Add(tally.written)
	}
	if tally.modified {
		if o, ok := c.attachment.(WriteObserver); ok {
			o.Writing()
		}
		if !c.stats.modified.Load() {
			c.stats.modified.Store(true)
		}
	}
	if tally.read > 0 {
		c.stats.read.Add(tally.read)
	}

	*tally = requestCounts{}
}

// leaveLane releases the queue position and the memory of a lane when its goroutine exits.
func (c *conn) leaveLane(l *lane) {
	l.leave()
	c.budget.release(l.grant)
	if l.arena != nil {
		arenas.Put(l.arena)
	}
}
