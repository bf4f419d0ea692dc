package iscsi

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi/scsi"
)

// latencyTracker tracks whether the commands of one class are fast enough to run inline in the
// reader.
type latencyTracker struct{ ns atomic.Int64 } // moving average of the duration

// quickNs is the average duration, in nanoseconds, below which commands run inline. It is roughly
// the cost of waking a worker on another core and switching back.
const quickNs = 60_000

func (p *latencyTracker) quick() bool { return p.ns.Load() < quickNs }

// note records that n commands took d in total. A slow command takes effect at once, so a device
// that starts to block is noticed at the first command. A device that has become fast again is
// noticed after about eight.
func (p *latencyTracker) note(d time.Duration, n int) {
	each := int64(d) / int64(max(n, 1))
	avg := p.ns.Load()
	if each > 4*quickNs {
		p.ns.Store(max(avg, 4*quickNs))
		return
	}
	p.ns.Store(avg + (each-avg)/4)
}

// job is work for a worker.
type job interface{ run() }

// workersIdle is the number of workers that are kept for the next job.
const workersIdle = 32

// workers runs jobs in goroutines that it reuses.
type workers struct {
	jobs chan job
	quit chan struct{}
	idle atomic.Int32
	wg   sync.WaitGroup
}

func newWorkers() *workers { return &workers{jobs: make(chan job), quit: make(chan struct{})} }

// start runs j in an idle worker or in a new one.
func (w *workers) start(j job) {
	select {
	case w.jobs <- j:
	default:
		w.wg.Add(1)
		go w.work(j)
	}
}

func (w *workers) work(j job) {
	defer w.wg.Done()

	for {
		j.run()
		if w.idle.Add(1) > workersIdle {
			w.idle.Add(-1)
			return
		}
		select {
		case j = <-w.jobs:
			w.idle.Add(-1)
		case <-w.quit:
			return
		}
	}
}

// close stops the idle workers and waits for the busy ones.
func (w *workers) close() {
	close(w.quit)
	w.wg.Wait()
}

// batch is a set of writes that arrived together.
type batch struct {
	c      *conn
	tasks  []*task
	scsi   scsi.Batch
	bytes  int
	ticket target.Ticket
}

// Limits of a batch, which corresponds to one vectored write to the log.
const (
	batchOps   = 64
	batchBytes = 1 << 20
)

var batchPool = sync.Pool{New: func() any { return new(batch) }}

// add appends a write whose data has been received completely.
func (b *batch) add(t *task) {
	b.tasks = append(b.tasks, t)
	b.scsi.Add(&t.op, t.out)
	b.bytes += len(t.out)
}

func (b *batch) full() bool { return len(b.tasks) >= batchOps || b.bytes >= batchBytes }

// run executes the writes and queues their answers.
func (b *batch) run() {
	b.execute()
	c := b.c
	b.recycle()
	c.out.flush()
	c.wg.Done()
}

func (b *batch) execute() {
	begin := time.Now()
	b.scsi.Run()
	b.c.paces[scsi.Write].note(time.Since(begin), len(b.tasks))
	for _, t := range b.tasks {
		b.c.finish(t)
	}
}

func (b *batch) recycle() {
	b.c.intake.End(b.ticket)
	clear(b.tasks)
	b.c, b.tasks, b.bytes = nil, b.tasks[:0], 0
	batchPool.Put(b)
}

// run executes one task in a worker.
func (t *task) run() {
	c := t.c
	c.execute(t)
	c.finish(t)
	c.out.flush()
	c.wg.Done()
}

// execute runs the command of t with its data.
func (c *conn) execute(t *task) {
	var in []byte
	if t.op.Class == scsi.Read && t.buf != nil {
		in = t.buf.b
	}
	begin := time.Now()
	t.op.Run(t.out, in)
	c.intake.End(t.ticket)
	c.paces[t.op.Class].note(time.Since(begin), 1)
}

// submit starts a command whose data-out is complete. Only the reader calls it, passing its mark
// (see readerRole).
func (c *conn) submit(t *task, mark *uint64) error {
	if t.ticket = 0; t.op.Class == scsi.Other {
		c.intake.AwaitOlder()
		t.ticket = c.intake.Begin()
	}

	switch class := t.op.Class; {
	case class == scsi.Write:
		return c.submitWrite(t, mark)
	case class == scsi.Read && !c.reserveRead(t):
		return nil // granted resumes t when earlier commands have released memory
	case c.paces[class].quick():
		return c.inline(mark, t)
	}

	c.dispatch(t)
	return nil
}

// submitWrite adds a write to the current batch, which runs when it is full or no complete PDU is
// left in the read buffer.
func (c *conn) submitWrite(t *task, mark *uint64) error {
	if c.batch == nil {
		c.intake.AwaitOlder()
		c.batch = batchPool.Get().(*batch)
		c.batch.c, c.batch.ticket = c, c.intake.Begin()
	}
	c.batch.add(t)
	if c.batch.full() {
		return c.runBatch(mark)
	}
	return nil
}

// reserveRead reserves memory for the read t and allocates its buffer. If the budget is exhausted,
// it queues t and returns false.
func (c *conn) reserveRead(t *task) bool {
	t.wants = int64(min(t.op.InLen, t.dataInLimit()))
	c.setState(t, queued)
	if !c.budget.acquire(t) {
		return false
	}
	c.setState(t, running)
	t.buf = getBuffer(int(t.granted))
	return true
}

// granted resumes a task that was waiting for memory from the budget.
func (c *conn) granted(t *task) {
	c.mu.Lock()
	aborted := t.aborted != nil
	t.state = running
	c.mu.Unlock()

	switch {
	case aborted:
		c.finish(t)
	case t.op.Class == scsi.Read:
		t.buf = getBuffer(int(t.granted))
		c.dispatch(t)
	default:
		c.enlarge(t)
		c.requestData(t)
		c.out.flush()
	}
}

// dispatch runs t in a worker.
func (c *conn) dispatch(t *task) {
	c.wg.Add(1)
	c.srv.workers.start(t)
}

// inline runs t in the reading goroutine.
func (c *conn) inline(mark *uint64, t *task) error {
	c.enter(*mark)
	c.execute(t)
	c.finish(t)
	return c.leave(mark)
}

// runBatch starts the current batch: inline if the device is fast and would not make the writes
// wait, otherwise in a worker.
func (c *conn) runBatch(mark *uint64) error {
	if !c.paces[scsi.Write].quick() || c.queue != nil && c.queue.Waiting() {
		c.passBatch()
		return nil
	}

	b := c.takeBatch()
	if b == nil {
		return nil
	}

	c.enter(*mark)
	b.execute()
	b.recycle()
	return c.leave(mark)
}

// passBatch hands the current batch to a worker. A reader that has consumed a PDU and not yet
// handled it must use passBatch. With runBatch it could be replaced, and the next reader would not
// know about that PDU.
func (c *conn) passBatch() {
	if b := c.takeBatch(); b != nil {
		c.wg.Add(1)
		c.srv.workers.start(b)
	}
}

// completeBatch executes the current batch inline. The caller remains the reader, however long that
// takes.
func (c *conn) completeBatch() {
	if b := c.takeBatch(); b != nil {
		b.execute()
		b.recycle()
	}
}

func (c *conn) takeBatch() *batch {
	b := c.batch
	c.batch = nil
	return b
}

// endRound runs the current batch and sends the queued responses. The reader calls it when no
// complete PDU is left in the read buffer, or when the outbox is due for a write.
func (c *conn) endRound(mark *uint64) error {
	if err := c.runBatch(mark); err != nil {
		return err
	}
	c.enter(*mark)
	c.out.flush()
	return c.leave(mark)
}

func (c *conn) enter(mark uint64) {
	c.role.enter(mark)
	c.srv.watcher.wakeUp()
}

// leave ends a section in which the reader might have blocked. If another goroutine has become the
// reader meanwhile, it flushes the outbox and returns errRoleLost.
func (c *conn) leave(mark *uint64) error {
	next, ok := c.role.leave(*mark)
	if !ok {
		c.out.flush()
		return errRoleLost
	}
	*mark = next
	return nil
}
