package nbd

import "github.com/weirstor/weir/target"

// Ordering across connections. When its connection breaks, a client resends the unanswered writes
// on another connection and then writes newer data. A write from the old connection that is stored
// after that would overwrite the newer data. Four rules prevent this:
//
//   - Writes that arrived together are all stored before any of them waits for stable storage.
//   - A waiting write keeps its position in the queue (target.Turn), and is dropped if its client hangs up.
//   - Requests that stayed unread while the server was stalled are served only if the client is still connected.
//     See awaitPeerAck.
//   - A new connection waits until older ones have stored the writes that they received. See target.Intakes.

// newLane returns the lane of a new leader.
func (c *conn) newLane() *lane {
	l := newLane()
	if c.queue != nil {
		l.turn = c.queue.Turn(c.hungUp)
	}
	return l
}

// takeTurn takes a position in the device's write queue for the complete writes in the window.
// leave releases it.
func (l *lane) takeTurn() {
	if l.turn != nil {
		l.turn.Take()
	}
}

func (l *lane) leave() {
	if l.turn != nil {
		l.turn.Leave()
	}
}

// store stores all writes of the lane before it acknowledges any of them.
func (c *conn) store(l *lane) {
	if len(l.plain.ops)+len(l.sync.ops)+len(l.zero.ops) == 0 {
		l.turn.Leave()
		return
	}
	ticket := c.intake.Begin()
	if l.lost || !c.queue.Waiting() || !c.storeAsync(l, ticket) {
		c.storeNow(l, ticket)
	}
}

func (c *conn) storeNow(l *lane, ticket target.Ticket) {
	c.enter(l)
	if len(l.plain.ops) > 0 {
		l.turn.WriteBatch(l.plain.ops)
	}
	if len(l.sync.ops) > 0 {
		l.turn.WriteBatch(l.sync.ops)
	}

	for i := range l.zero.ops {
		l.zero.ops[i].Err = makeZero(l.turn, &l.zero.reqs[i])
	}

	l.turn.Leave()
	c.intake.End(ticket)
	c.leave(l)

	if !c.awaitAsync(l) {
		c.await(l)
	}
}

// await waits until the device allows the lane's stored writes to be acknowledged, and then appends
// their replies.
func (c *conn) await(l *lane) {
	began := now()
	plain, fua := l.kinds()
	if plain {
		c.awaitKind(l, false)
	}

	if fua {
		c.sendLane(l) // do not hold earlier replies back during the sync
		c.awaitKind(l, true)
	}

	c.paces[kindAwait].observe(now() - began)
	l.plain.reset()
	l.sync.reset()
	l.zero.reset()
}

func (c *conn) awaitKind(l *lane, fua bool) {
	c.enter(l)
	err := l.turn.Await(fua)
	c.leave(l)
	c.answerWrites(l, fua, err)
}

// awaitAsync runs await in a separate goroutine if the writes are large, acknowledgements are slow,
// and the client has sent more data. It reports whether it did. Large writes are received one at a
// time, so each would otherwise get its own sync, with the disk idle in between.
func (c *conn) awaitAsync(l *lane) bool {
	if !l.large || l.lost || c.paces[kindAwait].inPlace.Load() || l.pos == l.end && c.unreadBytes() == 0 {
		return false
	}
	aside := c.split(l)
	if aside != nil {
		c.runAsync(aside, func() { c.await(aside) })
	}
	return aside != nil
}

// storeAsync copies the lane's writes and lets them wait for their turn in a separate goroutine, so
// that the leader can continue reading. It returns false if the budget has no memory for the copy.
func (c *conn) storeAsync(l *lane, ticket target.Ticket) bool {
	aside := c.split(l)
	if aside == nil {
		return false
	}

	l.takeTurn() // the window may hold more complete writes
	v := getBuffer(int(aside.grant.n))
	for _, w := range aside.writes() {
		for i := range w.ops {
			at := len(v.b)
			v.b = append(v.b, w.ops[i].Data...)
			w.ops[i].Data = v.b[at:len(v.b):len(v.b)]
		}
	}

	c.runAsync(aside, func() {
		defer v.free()
		c.storeNow(aside, ticket)
	})

	return true
}

// split moves the writes of l and their queue position to a new lane, and charges their size to the
// budget. It returns nil if the budget is exhausted.
func (c *conn) split(l *lane) *lane {
	size := 0
	for _, w := range l.writes() {
		for i := range w.ops {
			size += len(w.ops[i].Data) + replyHeaderBytes
		}
	}

	g, ok := c.budget.tryAcquire(int64(size))
	if !ok {
		return nil
	}

	// Set lost, because the new lane never leads and so the monitor must not try to replace it.
	aside := &lane{turn: l.turn, plain: l.plain, sync: l.sync, zero: l.zero, grant: g, lost: true}
	l.turn, l.plain, l.sync, l.zero = c.queue.Turn(c.hungUp), writes{}, writes{}, writes{}
	return aside
}

func (c *conn) runAsync(aside *lane, serve func()) {
	c.aside.Add(1)
	c.others.Go(func() {
		defer c.aside.Add(-1)
		defer c.leaveLane(aside)
		serve()
		c.sendLane(aside)
	})
}

func (l *lane) writes() [3]*writes { return [...]*writes{&l.plain, &l.sync, &l.zero} }

// kinds reports whether there are writes without FUA, and with it.
func (l *lane) kinds() (plain, fua bool) {
	plain, fua = len(l.plain.ops) > 0, len(l.sync.ops) > 0
	for i := range l.zero.ops {
		plain, fua = plain || !l.zero.ops[i].FUA, fua || l.zero.ops[i].FUA
	}
	return plain, fua
}

// answerWrites appends the replies to the writes whose FUA flag equals fua. A non-nil err fails all
// of them.
func (c *conn) answerWrites(l *lane, fua bool, err error) {
	for _, w := range l.writes() {
		for i := range w.ops {
			if w.ops[i].FUA != fua {
				continue
			}
			if w.ops[i].Err == nil {
				w.ops[i].Err = err
			}
			l.out = c.finish(l.out, &w.reqs[i], w.ops[i].Err)
		}
	}
}

// makeZero executes TRIM and WRITE_ZEROES.
func makeZero(dev target.Device, r *request) error {
	switch {
	case r.n == 0:
		return nil // an empty range needs no device call
	case r.cmd == cmdTrim:
		return dev.Trim(int64(r.off), int64(r.n), r.fua())
	}
	return dev.WriteZeroes(int64(r.off), int64(r.n), zeroFlags(r))
}
