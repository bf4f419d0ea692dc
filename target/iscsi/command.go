package iscsi

import (
	"fmt"

	"github.com/weirstor/weir/target/iscsi/wire"
)

// immediateMax limits the concurrent immediate commands of a session, which the command window does
// not count.
const immediateMax = 64

// onCommand handles a SCSI command (RFC 7143, section 11.3) and its immediate data.
func (c *conn) onCommand(h *wire.Header, ahs []byte, mark *uint64) error {
	n := h.DataLen()
	verdict, err := c.window.accept(h)
	if err != nil {
		return c.send.violation(h, err.Error())
	}
	if verdict == ignore {
		return c.rd.Data(nil, n)
	}
	if c.nexus == nil {
		return c.send.violation(h, "SCSI command in a discovery session")
	}

	t, reason := c.begin(h)
	if t == nil {
		if err := c.rd.Data(nil, n); err != nil {
			return err
		}
		c.send.reject(h, reason)
		return nil
	}

	if len(ahs) > 0 {
		if _, err := wire.ParseAHS(ahs); err != nil {
			c.drop(t)
			return c.send.violation(h, err.Error())
		}
	}

	if what := c.badImmediate(t, h); what != "" {
		c.drop(t)
		return c.send.violation(h, what)
	}

	return c.start(t, h, mark)
}

// begin creates a task for h. If the tag is in use or there are too many immediate commands, it
// returns nil and a reject reason.
func (c *conn) begin(h *wire.Header) (*task, byte) {
	if !c.window.enter(h.Immediate()) {
		return nil, rejectTooMany
	}

	t := newTask(c, h)
	c.mu.Lock()
	_, used := c.tasks[t.itt]
	if !used && t.itt != wire.NoTag {
		c.tasks[t.itt] = t
		t.state = receiving
	}
	c.mu.Unlock()

	if used || t.itt == wire.NoTag {
		c.window.leave(t.immediate)
		t.free()
		return nil, rejectInProgress
	}

	return t, 0
}

// badImmediate validates the immediate and unsolicited data of a command. It returns a description
// of the violation, or "" (RFC 7143, section 11.3).
func (c *conn) badImmediate(t *task, h *wire.Header) string {
	n, more := h.DataLen(), !h.Final()
	switch {
	case n > 0 && !t.isWrite:
		return "immediate data of a command that writes nothing"
	case n > 0 && !c.neg.immediateData:
		return "immediate data was not negotiated"
	case n > min(c.neg.firstBurst, t.edtl) && n > 0:
		return fmt.Sprintf("%d bytes of immediate data, %d allowed", n, min(c.neg.firstBurst, t.edtl))
	case more && (c.neg.initialR2T || !t.isWrite):
		return "unsolicited data was not negotiated"
	}

	return ""
}

// start parses the CDB of a command whose header is valid, and reads its immediate data.
func (c *conn) start(t *task, h *wire.Header, mark *uint64) error {
	n := h.DataLen()
	ready := c.nexus.Begin(&t.op, h.LUN(), h[wire.OffCDB:])
	if ready && !c.fits(t) {
		ready = false
	}

	if !ready {
		if err := c.rd.Data(nil, n); err != nil {
			c.drop(t)
			return err
		}
		c.finish(t)
		return nil
	}

	t.unsolicited = !h.Final()

	if t.takes == 0 && !t.unsolicited {
		if err := c.rd.Data(nil, n); err != nil {
			c.drop(t)
			return err
		}
		c.setState(t, running)
		return c.submit(t, mark)
	}

	c.reserveWrite(t, n)
	if err := c.rd.Data(t.out, n); err != nil {
		c.drop(t)
		return err
	}

	t.got = n
	return c.collect(t, mark)
}

// fits reconciles the data-out length that the CDB requires with the length that the initiator
// announced. Excess data is ignored and short data is written as far as it goes, with the residual
// reported in the response. A command that cannot tolerate the mismatch fails before anything is
// written, and fits returns false.
func (c *conn) fits(t *task) bool {
	have, want := t.expects(), t.op.OutLen
	if (have < want && !t.op.OutLess) || (have > want && t.op.OutExact) {
		t.op.Mismatch()
		return false
	}
	t.takes = min(have, want)
	return true
}

// reserveWrite allocates a buffer for the unsolicited data of t. That data cannot be refused, and
// the command window accounts for its memory. The remaining data is solicited when the budget
// allows.
func (c *conn) reserveWrite(t *task, immediate int) {
	unsolicited := immediate
	if t.unsolicited {
		unsolicited = c.neg.firstBurst
	}
	t.buf = getBuffer(min(t.takes, unsolicited))
	t.out = t.buf.b
}

// collect advances a command after some of its data has arrived. It waits for more unsolicited
// data, solicits the rest, or submits the complete command.
func (c *conn) collect(t *task, mark *uint64) error {
	c.mu.Lock()
	complete := t.got >= t.takes
	switch {
	case t.aborted != nil:
		c.mu.Unlock()
		c.finish(t)
		return nil
	case t.unsolicited:
		t.state = collecting
		c.mu.Unlock()
		return nil
	case complete:
		t.state = running
	default:
		t.state = queued
	}
	c.mu.Unlock()

	if complete {
		return c.submit(t, mark)
	}

	if len(t.out) < t.takes {
		t.wants = int64(t.takes - len(t.out))
		if !c.budget.acquire(t) {
			return nil // granted resumes t when earlier commands have released memory
		}
		c.enlarge(t)
	}

	c.requestData(t)
	return nil
}

// enlarge replaces the buffer of t with one for all of its data. The budget must have granted the
// memory.
func (c *conn) enlarge(t *task) {
	b := getBuffer(t.takes)
	copy(b.b, t.out[:min(t.got, len(t.out))])
	t.buf.release()
	t.buf, t.out = b, b.b
}

func (c *conn) setState(t *task, s taskState) {
	c.mu.Lock()
	t.state = s
	c.mu.Unlock()
}

// drop finishes t without a response, because the connection is ending.
func (c *conn) drop(t *task) {
	a := newAbort(func() {})
	a.add()
	c.mu.Lock()
	t.aborted = append(t.aborted, a)
	c.mu.Unlock()
	c.finish(t)
}
