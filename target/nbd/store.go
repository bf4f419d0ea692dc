package nbd

import "github.com/weirstor/weir/target"

// Order among connections: a client whose connection breaks sends again over another one what was not answered, and then
// newer content. A write that is stored late, after that, would replace the newer content. So
//
//   - writes that came together are stored together, before any of them waits for stable storage,
//   - who waits keeps the turn in which it came (target.Turn), and is dropped when its client has hung up,
//   - what lay unread while the server could not go on is served only if the client is still there: see stillThere,
//   - a new connection lets the older ones store what has arrived: see target.Intakes.

// newLane returns the lane of a new leader.
func (c *conn) newLane() *lane {
	l := newLane()
	if c.queue != nil {
		l.turn = c.queue.Turn(c.hungUp)
	}
	return l
}

// arrive gives the writes that are complete in the window their turn; leave gives it up.
func (l *lane) arrive() {
	if l.turn != nil {
		l.turn.Take()
	}
}

func (l *lane) leave() {
	if l.turn != nil {
		l.turn.Leave()
	}
}

// store stores the lane's writes, all before any is answered.
func (c *conn) store(l *lane) {
	if len(l.plain.ops)+len(l.sync.ops)+len(l.zero.ops) == 0 {
		l.turn.Leave()
		return
	}
	ticket := c.intake.Begin()
	if l.lost || !c.queue.Waiting() || !c.putAside(l, ticket) {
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
	if !c.awaitAside(l) {
		c.await(l)
	}
}

// await answers the lane's writes, which are stored, when the device allows it.
func (c *conn) await(l *lane) {
	began := now()
	plain, fua := l.kinds()
	if plain {
		c.awaitKind(l, false)
	}
	if fua {
		c.sendLane(l) // do not let others wait for stable storage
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

// awaitAside has large writes wait for a slow answer in a goroutine of their own, if the client has sent more: they are received one
// by one, and would each have a sync to themselves, with the disk idle in between.
func (c *conn) awaitAside(l *lane) bool {
	if !l.large || l.lost || c.paces[kindAwait].inPlace.Load() || l.pos == l.end && c.arrived() == 0 {
		return false
	}
	aside := c.split(l)
	if aside != nil {
		c.goAside(aside, func() { c.await(aside) })
	}
	return aside != nil
}

// putAside has the lane's writes wait for their turn in a goroutine of their own, so that the leader reads on at once. It returns
// false if there is no memory for them.
func (c *conn) putAside(l *lane, ticket target.Ticket) bool {
	aside := c.split(l)
	if aside == nil {
		return false
	}
	l.arrive() // more may be complete in the window
	v := getBuffer(int(aside.grant.n))
	for _, w := range aside.writes() {
		for i := range w.ops {
			at := len(v.b)
			v.b = append(v.b, w.ops[i].Data...)
			w.ops[i].Data = v.b[at:len(v.b):len(v.b)]
		}
	}
	c.goAside(aside, func() {
		defer v.free()
		c.storeNow(aside, ticket)
	})
	return true
}

// split moves the writes of l, with their turn, to a lane of their own, which takes as much of the budget as they have bytes; nil if
// that is not free.
func (c *conn) split(l *lane) *lane {
	size := 0
	for _, w := range l.writes() {
		for i := range w.ops {
			size += len(w.ops[i].Data) + replyRoom
		}
	}
	g, ok := c.budget.tryAcquire(int64(size))
	if !ok {
		return nil
	}
	// Nobody relieves it of a lead that it does not have: that is what lost says.
	aside := &lane{turn: l.turn, plain: l.plain, sync: l.sync, zero: l.zero, grant: g, lost: true}
	l.turn, l.plain, l.sync, l.zero = c.queue.Turn(c.hungUp), writes{}, writes{}, writes{}
	return aside
}

func (c *conn) goAside(aside *lane, serve func()) {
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

// answerWrites answers the writes with FUA, or those without, err being why none of them counts as stored.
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
		return nil // a range of no bytes needs no call
	case r.cmd == cmdTrim:
		return dev.Trim(int64(r.off), int64(r.n), r.fua())
	}
	return dev.WriteZeroes(int64(r.off), int64(r.n), zeroFlags(r))
}
