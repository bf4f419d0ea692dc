package nbd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/target"
)

// conn is one connection in the transmission phase.
//
// Invariant: exactly one goroutine, the leader, receives and parses requests. Leadership changes
// only under the role lock.
type conn struct {
	*negotiated
	log     *slog.Logger
	opt     *Options
	tr      transport
	budget  budget
	queue   target.Queuer // the device, if it implements target.Queuer
	monitor *monitor
	paces   [kinds]latencyTracker

	ctx    context.Context // canceled when the connection fails or ends
	cancel context.CancelFunc

	closing atomic.Bool  // shutting down: received requests are served or left unanswered; see receive
	late    int          // bytes received since closing was set; leader only
	busy    atomic.Int64 // now() at which the leader entered its current device call; otherwise 0
	role    struct {
		sync.Mutex
		lane *lane // the leader's lane
	}

	jobs       chan job       // to the workers; closed by the last leader
	unfinished atomic.Int64   // jobs given to the workers
	workers    int64          // number of workers started; leader only
	aside      atomic.Int64   // batches of writes that wait in a goroutine of their own; see runAsync
	others     sync.WaitGroup // workers and the leaders after the first

	dense atomic.Int64 // consecutive large reads that found no hole
	out   outbox

	dead    atomic.Bool // the connection has failed, so nothing more can be sent
	goodbye atomic.Bool // the client has sent NBD_CMD_DISC
	stopped atomic.Bool // reading was stalled for a while; see awaitPeerAck
	broken  struct {
		sync.Mutex
		err error // the first failure
	}

	stats struct {
		flushes                 atomic.Uint64
		requests, read, written atomic.Uint64
		modified                atomic.Bool // by a write, a trim or zeroing
	}
}

func newConn(s *Server, t *negotiated, tr transport, log *slog.Logger) *conn {
	c := &conn{negotiated: t, log: log, opt: &s.opt, tr: tr, monitor: s.monitor, jobs: make(chan job, s.opt.Workers)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.queue, _ = t.dev.(target.Queuer)
	c.budget.init(s.bytes, s.opt.ConnBytes)
	for k := range c.paces {
		c.paces[k].init(kind(k))
	}
	return c
}

// serve runs the connection until it ends. early holds request bytes that were read along with the
// handshake. When serve returns, all received requests have been answered and all goroutines of the
// connection have exited.
func (c *conn) serve(early []byte) error {
	c.intake.Open(c.tr.Socket)
	defer c.intake.Leave()

	c.intake.AwaitOlder() // before taking a queue position, or the older connections would wait behind it
	l := c.newLane()
	l.end = copy(l.in, early)
	c.role.lane = l
	c.lead(l)
	c.others.Wait()
	c.cancel()
	c.budget.close()
	c.broken.Lock()
	defer c.broken.Unlock()
	return c.broken.err
}

// fail aborts the connection because of an error that cannot be reported in a reply.
func (c *conn) fail(err error) {
	c.broken.Lock()
	if c.broken.err == nil {
		c.broken.err = err
	}
	c.broken.Unlock()
	c.dead.Store(true)
	c.cancel()
	c.budget.close()
	c.tr.Abort()
}

// drainBytesMax bounds the bytes still received from a client that keeps sending while the server
// shuts down. It is large enough for the data that the client had sent before the shutdown.
const drainBytesMax = 8 << 20

// shutdown ends the connection after the received requests have been answered. It never fails a
// request, because a client resends unanswered requests after it reconnects but treats an error
// reply as a disk error.
func (c *conn) shutdown() {
	c.closing.Store(true)
	c.tr.StopReading()
}

// lead runs the leader's loop of receiving and serving requests, until the connection ends or
// another goroutine becomes the leader.
func (c *conn) lead(l *lane) {
	defer c.leaveLane(l)
	c.sendLane(l) // send any replies inherited from the previous leader
	l.takeTurn()

	for {
		c.parse(l)

		if l.pending() {
			l.waiting = 0 // a complete request is progress, even if the window never becomes empty
			if err := c.current(l); err != nil {
				c.fail(err)
				break
			}
			if !c.execute(l) {
				return
			}
			continue
		}

		l.leave()
		if l.big {
			if c.stream(l); l.lost {
				return
			}
			continue
		}

		if l.over {
			if l.bad != nil {
				c.fail(l.bad)
			}
			break
		}

		if err := c.receive(l); err != nil {
			c.ended(l, err)
			break
		}

		l.takeTurn()
	}

	close(c.jobs)
}

// ended handles an error from receive. It fails the connection unless the client disconnected
// between requests or the server is shutting down.
func (c *conn) ended(l *lane, err error) {
	partial := l.end > l.pos || l.skip > 0
	switch {
	case errors.Is(err, io.EOF) && !partial, c.closing.Load():
	case errors.Is(err, io.EOF):
		c.fail(fmt.Errorf("client left in the middle of a request: %w", io.ErrUnexpectedEOF))
	default:
		c.fail(err)
	}
}

// receive blocks until more bytes arrive and appends them to the window, which must have free
// space.
func (c *conn) receive(l *lane) error {
	l.compact()
	l.yieldIfDue()

	for {
		closing := c.closing.Load()
		if closing && c.late >= drainBytesMax {
			return io.EOF
		}

		n, err := c.readSocket(l.in[l.end:min(len(l.in), l.end+l.nextReadSize())])
		if n > 0 {
			if closing {
				c.late += n
			}
			l.end += n
			l.unpark()
			return c.checkStall(l)
		}

		if !isTick(err) {
			return err
		}
		if err := c.checkStall(l); err != nil {
			return err
		}
		if !l.big {
			l.park()
		}
	}
}

// readSocket reads from the transport and informs the intake. With TLS, a target.Tap underneath the
// TLS layer informs the intake instead, because the bytes that TLS has buffered also count as
// arrived.
func (c *conn) readSocket(p []byte) (int, error) {
	if c.tls {
		return c.tr.Read(p)
	}
	return c.intake.Read(c.tr.Read, p)
}

// checkStall returns an error if the client has kept the server waiting for too long.
func (c *conn) checkStall(l *lane) error {
	if l.end == l.pos && l.skip == 0 && !l.big {
		l.waiting = 0
		if limit := c.opt.IdleTimeout; limit > 0 {
			return l.waitedFor(&l.quiet, limit, "idle")
		}
		return nil
	}
	l.quiet = 0
	return l.waitedFor(&l.waiting, c.opt.StallTimeout, "in the middle of a request")
}

func (l *lane) waitedFor(since *int64, limit time.Duration, what string) error {
	t := now()
	if *since == 0 {
		*since = t
	}
	if waited := time.Duration(t - *since); waited > limit {
		return fmt.Errorf("client sent nothing for %v, %s", waited.Round(time.Second), what)
	}
	return nil
}

// outbox serializes the sending of replies. Replies that workers finish at the same time are sent
// in one call.
type outbox struct {
	sending sync.Mutex
	queue   struct {
		sync.Mutex
		done []*buffer
	}
	taken []*buffer   // guarded by sending
	bufs  net.Buffers // guarded by sending
}

// send sends b, which holds whole replies.
func (c *conn) send(b []byte) {
	if len(b) == 0 || c.dead.Load() {
		return
	}
	c.out.sending.Lock()
	defer c.out.sending.Unlock()
	c.opt.BeforeReply()
	if _, err := c.tr.Write(b); err != nil {
		c.fail(err)
	}
}

// post queues the reply to one request and sends all queued replies, unless another goroutine has
// sent them first.
func (c *conn) post(v *buffer) {
	o := &c.out
	o.queue.Lock()
	o.queue.done = append(o.queue.done, v)
	o.queue.Unlock()

	o.sending.Lock()
	defer o.sending.Unlock()

	o.queue.Lock()
	o.taken, o.queue.done = o.queue.done, o.taken[:0]
	o.queue.Unlock()

	if len(o.taken) == 0 {
		return
	}

	o.bufs = o.bufs[:0]
	for _, v := range o.taken {
		o.bufs = append(o.bufs, v.b)
	}

	if !c.dead.Load() {
		c.opt.BeforeReply()
		if err := c.tr.WriteAll(o.bufs); err != nil {
			c.fail(err)
		}
	}

	clear(o.bufs) // do not keep the buffers alive until the next reply
	for i, v := range o.taken {
		v.free()
		o.taken[i] = nil
	}
}

// finish appends a reply without data, which reports success or err. If the device was closed, it
// appends no reply and fails the connection, so that the client reconnects and finds out whether
// the device is back.
func (c *conn) finish(b []byte, r *request, err error) []byte {
	if err == nil {
		return c.style.appendDone(b, r)
	}
	if errors.Is(err, target.ErrClosed) {
		c.fail(err)
		return b
	}
	c.note(r, err)
	return c.style.appendError(b, r, err)
}

// note logs a failed request: as a warning for an I/O error, and otherwise at debug level, since
// the client caused it.
func (c *conn) note(r *request, err error) {
	level := slog.LevelDebug
	if errnoOf(err, r.cmd) == eIO {
		level = slog.LevelWarn
	}
	c.log.Log(c.ctx, level, "request failed", "command", uint16(r.cmd), "offset", r.off, "length", r.n, "err", err)
}
