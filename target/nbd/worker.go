package nbd

// job is a command for a worker.
type job struct {
	r    request
	cost grant // taken from the budget
}

// dispatch hands r to a worker. It blocks while the job queue is full or the budget is exhausted.
// The server then stops reading, which makes the client wait. Only the leader calls it.
func (c *conn) dispatch(r request) {
	g, err := c.acquire(replySize(&r))
	if err != nil {
		return // the connection is broken
	}

	j := job{r: r, cost: g}
	if c.unfinished.Add(1) > c.workers && c.workers < int64(cap(c.jobs)) {
		c.workers++ // start a worker so that the job does not wait behind another
		c.others.Add(1)
		go c.work()
	}

	select {
	case c.jobs <- j:
	default:
		c.stopped.Store(true)
		c.jobs <- j
	}
}

// acquire blocks until it can reserve n bytes of the budget. Only the leader calls it, so no
// requests are read meanwhile.
func (c *conn) acquire(n int) (grant, error) {
	if g, ok := c.budget.tryAcquire(int64(n)); ok {
		return g, nil
	}
	c.stopped.Store(true)
	return c.budget.acquire(int64(n))
}

// work serves jobs until the last leader closes the queue.
func (c *conn) work() {
	defer c.others.Done()
	for j := range c.jobs {
		c.doJob(&j)
		c.unfinished.Add(-1)
	}
}

func (c *conn) doJob(j *job) {
	v := getBuffer(int(j.cost.n))
	t := now()
	v.b = c.answer(v.b, &j.r)
	c.paces[kindOf(j.r.cmd)].observe(now() - t)
	c.post(v)
	c.budget.release(j.cost)
}
