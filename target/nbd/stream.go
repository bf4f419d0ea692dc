package nbd

// streamStep is the chunk size for a write that does not fit in the window. Chunks end at device
// offsets that are multiples of it.
const streamStep = 1 << 20

// stream serves a write that is larger than the window and whose header is at l.pos. It stores the
// payload in chunks as they arrive, so that a large write needs no extra memory. Until the reply is
// sent, the device may hold part of the write, which NBD allows. With FUA, one flush at the end
// covers all chunks. If the client disconnects midway, the chunks already stored remain.
func (c *conn) stream(l *lane) {
	defer func() { l.waiting = 0 }()
	head := c.style.requestSize()
	r, err := decodeRequest(l.in[l.pos:], c.style == extended)
	if err != nil {
		l.big, l.over, l.bad = false, true, err
		return
	}

	l.pos += head
	failed, err := c.receivePayload(l, &r)
	l.big = false

	if err != nil {
		l.over, l.bad = true, err
		return
	}

	l.tally.add(&r)
	c.count(&l.tally)

	if failed == nil {
		c.enter(l) // from here on, a new leader can take over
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

// receivePayload receives and stores the payload of r. It keeps its position in the device's write
// queue across chunks that have already arrived, but releases the position before it waits for more
// data. failed is the result to report to the client, and err ends the connection.
func (c *conn) receivePayload(l *lane, r *request) (failed, err error) {
	defer l.leave()
	dev := c.dev
	if l.turn != nil {
		dev = l.turn
	}

	for off, left := r.off, r.n; left > 0; {
		n := min(left, streamStep-off%streamStep)
		if l.turn != nil && l.end-l.pos+c.unreadBytes() < int(n) {
			l.leave()
		}
		if err := c.fill(l, int(n)); err != nil {
			return failed, err
		}

		if failed == nil {
			l.takeTurn()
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

// fill receives until the window holds n unparsed bytes.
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
