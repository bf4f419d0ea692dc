package nbd

// streamStep is how much of a write that does not fit into the window is stored at once, aligned to its multiples on
// the device.
const streamStep = 1 << 20

// stream serves the write whose header is at pos and which is larger than the window: piece by piece, as it arrives,
// so that its size costs no memory. Until it is answered it may be on the device in part, which NBD allows; with FUA a
// flush at the end covers all pieces. A client that breaks it off has written what had arrived.
func (c *conn) stream(l *lane) {
	defer func() { l.waiting = 0 }()
	head := c.style.requestSize()
	r, err := decodeRequest(l.in[l.pos:], c.style == extended)
	if err != nil {
		l.big, l.over, l.bad = false, true, err
		return
	}
	l.pos += head
	failed, err := c.takeIn(l, &r)
	l.big = false
	if err != nil {
		l.over, l.bad = true, err
		return
	}
	l.tally.add(&r)
	c.count(&l.tally)
	if failed == nil {
		c.enter(l) // from here on the lead can pass to another
		switch {
		case l.turn != nil:
			failed = l.turn.Await(r.fua())
		case r.fua():
			failed = c.dev.Flush()
		}
		c.leave(l)
	}
	l.out = c.finish(l.out, &r, failed)
	c.sendLane(l)
}

// takeIn stores the payload of r. Pieces that have arrived are stored together in the order of the device; nobody waits for
// those that have not. failed is the outcome for the client; err ends the connection.
func (c *conn) takeIn(l *lane, r *request) (failed, err error) {
	defer l.leave()
	dev := c.dev
	if l.turn != nil {
		dev = l.turn
	}
	for off, left := r.off, r.n; left > 0; {
		n := min(left, streamStep-off%streamStep)
		if l.turn != nil && l.end-l.pos+c.arrived() < int(n) {
			l.leave()
		}
		if err := c.fill(l, int(n)); err != nil {
			return failed, err
		}
		if failed == nil {
			l.arrive()
			began := now()
			failed = dev.WriteAt(l.in[l.pos:l.pos+int(n)], int64(off), false)
			if now()-began > int64(stuckAfter) {
				c.stopped.Store(true)
			}
		}
		l.pos += int(n)
		off, left = off+n, left-n
	}
	return failed, nil
}

// fill receives until n bytes that are not parsed are in the window.
func (c *conn) fill(l *lane, n int) error {
	if l.pos+n > len(l.in) {
		l.end = copy(l.in, l.in[l.pos:l.end])
		l.pos = 0
	}
	for l.end-l.pos < n {
		if err := c.receive(l); err != nil {
			return err
		}
	}
	l.waiting = 0
	return nil
}
