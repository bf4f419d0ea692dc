package iscsi

// finish ends t: its answer is queued, unless it was aborted, and its memory is given back. It is called once for
// each task, by whoever has it.
func (c *conn) finish(t *task) {
	if len(t.op.Preempted) > 0 {
		c.finishAfterAbort(t)
		return
	}
	c.out.makeRoom()
	c.count(t)
	c.mu.Lock()
	delete(c.tasks, t.itt)
	c.window.leave(t.immediate)
	aborts := t.aborted
	if aborts == nil {
		c.send.answer(t)
	}
	c.mu.Unlock()
	bytes := t.granted
	t.free()
	for _, a := range aborts {
		a.end()
	}
	for g := c.budget.release(bytes); g != nil; g = c.budget.release(0) {
		c.granted(g)
	}
}

// finishAfterAbort ends a PREEMPT AND ABORT once the commands of the nexuses that it preempted have ended.
func (c *conn) finishAfterAbort(t *task) {
	nexuses := t.op.Preempted
	t.op.Preempted = nil
	c.wg.Add(1)
	a := newAbort(func() {
		c.finish(t)
		c.out.flush()
		c.wg.Done()
	})
	c.srv.abortNexuses(a, nexuses)
	a.end()
}
