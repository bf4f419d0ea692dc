package iscsi

// finish completes t: it queues the response, unless t was aborted, and releases the task's memory.
// The goroutine that owns the task calls it exactly once.
func (c *conn) finish(t *task) {
	if len(t.op.Preempted) > 0 {
		c.finishAfterAbort(t)
		return
	}

	c.out.waitForSpace()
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

// finishAfterAbort aborts the commands of the nexuses that a PREEMPT AND ABORT has preempted, and
// completes t once they have ended.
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
