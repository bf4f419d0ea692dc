package iscsi

import (
	"errors"

	"github.com/weirstor/weir/target/iscsi/scsi"
	"github.com/weirstor/weir/target/iscsi/wire"
)

// errLoggedOut is the reason for ending a connection after an orderly logout.
var errLoggedOut = errors.New("logged out")

// Task management functions (RFC 7143, section 11.5.1).
const (
	abortTask       = 1
	abortTaskSet    = 2
	clearTaskSet    = 4
	lunReset        = 5
	targetWarmReset = 6
	targetColdReset = 7
	taskReassign    = 8
)

// Response codes for task management (section 11.6.1) and logout.
const (
	funcComplete       = 0
	funcNoTask         = 1
	funcNoLUN          = 2
	funcNoReassign     = 4
	funcNotSupported   = 5
	logoutDone         = 0
	logoutNoConnection = 1
	logoutNoRecovery   = 2
)

// onTaskRequest executes a task management function. The response is sent only after every aborted
// command has ended, so that none of them can change anything afterwards (RFC 7143, section 11.5;
// SAM-5, section 7).
func (c *conn) onTaskRequest(h *wire.Header) error {
	verdict, err := c.window.accept(h)
	if err != nil {
		return c.send.violation(h, err.Error())
	}
	if verdict == ignore {
		return nil
	}
	if c.nexus == nil {
		return c.send.violation(h, "task management in a discovery session")
	}

	function, itt := h.Flags()&0x7f, h.ITT()
	if function != abortTask && function < targetWarmReset && h.LUN() != 0 && h.LUN() != 0x4000<<48 {
		c.answerTaskRequest(itt, funcNoLUN)
		return nil
	}

	switch function {
	case abortTask:
		c.abortOne(itt, h.Word(wire.OffRefTask))
	case abortTaskSet:
		a := c.newTaskAbort(itt, nil, nil)
		c.abortTasks(a, everyTask)
		a.end()
	case clearTaskSet:
		c.abortUnit(c.newTaskAbort(itt, nil, nil), true)
	case lunReset, targetWarmReset:
		c.abortUnit(c.newTaskAbort(itt, c.nexus.Unit().Reset, nil), false)
	case targetColdReset:
		unit := c.nexus.Unit()
		c.abortUnit(c.newTaskAbort(itt, unit.Reset, func() { c.srv.dropSessions(unit) }), false)
	case taskReassign:
		c.answerTaskRequest(itt, funcNoReassign)
	default:
		c.answerTaskRequest(itt, funcNotSupported)
	}

	return nil
}

func everyTask(*task) bool { return true }

// newTaskAbort returns an abort that, on completion, answers the task management request with tag
// itt. The optional functions before and after run around sending that response.
func (c *conn) newTaskAbort(itt uint32, before, after func()) *abort {
	c.wg.Add(1)

	return newAbort(func() {
		defer c.wg.Done()
		if before != nil {
			before()
		}
		c.answerTaskRequest(itt, funcComplete)
		c.out.flush()
		if after != nil {
			after()
		}
	})
}

func (c *conn) answerTaskRequest(itt uint32, response byte) {
	var r wire.Header
	r.SetOpcode(wire.TaskResponse)
	r.SetFlags(wire.Final)
	r[2] = response
	r.SetITT(itt)
	c.send.reply(&r, nil)
}

// abortOne aborts the command with tag ref. A command that has already been answered is reported as
// nonexistent.
func (c *conn) abortOne(itt, ref uint32) {
	a := c.newTaskAbort(itt, nil, nil)
	if c.abortTasks(a, func(t *task) bool { return t.itt == ref }) > 0 {
		a.end()
		return
	}
	c.wg.Done() // a is abandoned, so undo the Add in newTaskAbort
	c.answerTaskRequest(itt, funcNoTask)
}

// abortTasks aborts the matching commands of this connection. Commands that wait for data or memory
// end at once, and those that the device is executing end when the device returns. It registers
// each command with a and returns their number.
func (c *conn) abortTasks(a *abort, match func(*task) bool) int {
	var over []*task
	n := 0
	c.mu.Lock()
	for _, t := range c.tasks {
		if !match(t) {
			continue
		}

		n++
		a.add()
		t.op.Abort()
		first := t.aborted == nil
		t.aborted = append(t.aborted, a)

		if first && (t.state == collecting || (t.state == queued && c.budget.forget(t))) {
			t.state = running // claim t, so that no other goroutine resumes it
			over = append(over, t)
		}
	}
	c.mu.Unlock()

	for _, t := range over {
		c.finish(t)
	}

	return n
}

// abortUnit aborts the commands of all sessions to this unit. If cleared is set, every other
// session that lost a command gets a unit attention (CLEAR TASK SET with TAS off; SPC-4, section
// 7.5.8).
func (c *conn) abortUnit(a *abort, cleared bool) {
	unit := c.nexus.Unit()
	for _, o := range c.srv.sessionsOf(unit) {
		if n := o.abortTasks(a, everyTask); cleared && n > 0 {
			unit.ClearedByOther(c.nexus, o.nexus)
		}
	}
	a.end()
}

// onLogout ends the session. It aborts all commands and waits for those that the device is
// executing (RFC 7143, section 11.14). The response waits until the session's reservation and
// attachment are released, because another host may ask for them as soon as it arrives.
func (c *conn) onLogout(h *wire.Header) error {
	verdict, err := c.window.accept(h)
	if err != nil {
		return c.send.violation(h, err.Error())
	}
	if verdict == ignore {
		return nil
	}

	var r wire.Header
	r.SetOpcode(wire.LogoutResp)
	r.SetFlags(wire.Final)
	r.SetITT(h.ITT())

	reason, cid := h.Flags()&0x7f, uint16(h.Word(wire.OffLoginCID)>>16)
	switch {
	case reason > 1:
		r[2] = logoutNoRecovery
	case reason == 1 && cid != c.id.cid:
		r[2] = logoutNoConnection
	}

	if r[2] != logoutDone {
		c.send.reply(&r, nil)
		return nil
	}

	ended := make(chan struct{})
	a := newAbort(func() { close(ended) })
	c.abortTasks(a, everyTask)
	a.end()
	c.out.flush()
	<-ended
	c.logoutResponse = &r
	return errLoggedOut
}

// onNopOut answers the initiator's ping. A NOP-Out without a task tag needs no answer, as it is the
// reply to the target's own ping (RFC 7143, section 11.18).
func (c *conn) onNopOut(h *wire.Header, n int) error {
	buf := getBuffer(n)
	if err := c.rd.Data(buf.b, n); err != nil {
		buf.release()
		return err
	}

	verdict, err := c.window.accept(h)
	if err != nil {
		buf.release()
		return c.send.violation(h, err.Error())
	}

	if verdict == ignore || h.ITT() == wire.NoTag {
		buf.release()
		return nil
	}

	var r wire.Header
	r.SetOpcode(wire.NopIn)
	r.SetFlags(wire.Final)
	r.SetLUN(h.LUN())
	r.SetITT(h.ITT())
	r.SetWord(wire.OffTTT, wire.NoTag)
	c.out.waitForSpace()
	c.out.mu.Lock()
	c.window.numberLocked(&r, true)
	c.out.addLocked(&r, buf.b[:min(n, c.neg.maxSend)], buf)
	c.out.mu.Unlock()
	return nil
}

// ping sends a NOP-In that the initiator must answer.
func (c *conn) ping() {
	var h wire.Header
	h.SetOpcode(wire.NopIn)
	h.SetFlags(wire.Final)
	h.SetITT(wire.NoTag)
	c.mu.Lock()
	h.SetWord(wire.OffTTT, c.newTTT())
	c.mu.Unlock()

	c.out.mu.Lock()
	c.window.numberLocked(&h, false)
	c.out.addLocked(&h, nil, nil)
	c.out.mu.Unlock()
	c.out.flush()
}

// abortNexuses aborts the commands of the sessions that own the given nexuses.
func (s *Server) abortNexuses(a *abort, nexuses []*scsi.Nexus) {
	for _, n := range nexuses {
		for _, c := range s.sessionsOf(n.Unit()) {
			if c.nexus == n {
				c.abortTasks(a, everyTask)
			}
		}
	}
}
