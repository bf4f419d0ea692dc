package iscsi

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi/scsi"
	"github.com/weirstor/weir/target/iscsi/wire"
)

const (
	loginBuffer = 8 << 10   // read buffer size during login
	readBuffer  = 128 << 10 // read buffer size after login
	textMax     = 64 << 10  // limit on the text of one login step or text request, across all its PDUs
)

// errProtocol ends a connection whose initiator broke the protocol.
var errProtocol = errors.New("protocol error")

// conn is one connection and the session on it.
type conn struct {
	srv    *Server
	nc     net.Conn
	tap    target.Tap   // the source of rd
	rd     *wire.Reader // used only by the reader
	out    outbox
	neg    negotiated
	window window
	send   responder
	id     sessionID

	info     TargetInfo     // set in a normal session
	nexus    *scsi.Nexus    // nil in a discovery session
	queue    target.Queuer  // the device, if it implements target.Queuer
	intake   *target.Intake // nil unless the session may write to a target.Queuer
	tsih     uint16
	attached Attachment // guarded by srv.mu until the session begins; nil without Options.Attach
	user     string     // CHAP name
	alias    string     // InitiatorAlias
	since    time.Time  // when the session started

	stats struct {
		commands, read, written atomic.Uint64 // read and written in bytes, by the initiator
		flushes                 atomic.Uint64
		transferred             atomic.Bool // a command has accessed the device
	}

	role   readerRole
	batch  *batch // writes that have not been started; used only by the reader
	paces  [scsi.Other + 1]latencyTracker
	budget budget

	nextTTT uint32 // last target transfer tag issued; guarded by mu
	text    textExchange

	lastSeen atomic.Int64 // Server.clock when the last PDU arrived
	pinged   atomic.Bool
	entered  atomic.Bool // set before the last login response, so that a host which has it no longer counts as half-open
	loggedIn atomic.Bool // set after that response, when other PDUs may be sent

	logoutResponse *wire.Header // set by the reader; sent once the session has ended

	mu    sync.Mutex
	tasks map[uint32]*task
	ended bool // no new tasks

	wg   sync.WaitGroup // workers and readers of this connection
	done chan struct{}  // closed when the connection has ended completely
	why  error          // why the connection ended; valid once done is closed
}

func newConn(s *Server, nc net.Conn) *conn {
	c := &conn{
		srv:   s,
		nc:    nc,
		tap:   target.Tap{Conn: nc},
		tasks: make(map[uint32]*task),
		done:  make(chan struct{}),
	}

	c.rd = wire.NewReader(&c.tap, loginBuffer)
	c.out.init(nc)
	c.out.beforeReply = s.opt.BeforeReply
	c.budget.limit, c.window.share = &s.share, &s.share
	c.send = responder{&c.out, &c.window, &c.neg}
	c.lastSeen.Store(s.clock.Load())
	return c
}

// serve runs the connection: it performs the login, processes PDUs, and finally waits for
// outstanding commands and cleans up.
func (c *conn) serve() {
	defer close(c.done)

	err := c.login()
	if err == nil {
		c.rd.Grow(readBuffer)
		c.rd.HeaderDigest, c.rd.DataDigest = c.neg.headerDigest, c.neg.dataDigest
		c.rd.MaxData = ourMaxRecv
		c.loggedIn.Store(true)
		c.srv.opt.Logger.Info("iscsi session begins", "initiator", c.id.initiator, "target", c.info.IQN,
			"peer", c.nc.RemoteAddr().String())
		c.tap.Intake = c.intake
		c.intake.Open(c.tap.Socket)
		c.wg.Add(1) // released in finishReading, by whichever goroutine is the last reader
		c.read(0)
	} else {
		c.end(err)
	}

	c.wg.Wait()
	c.intake.Leave()
	c.srv.leave(c)
	c.detach()
	_ = c.nc.SetWriteDeadline(time.Now().Add(closeTimeout))

	if c.logoutResponse != nil {
		c.send.reply(c.logoutResponse, nil)
	}

	c.out.drain()
	_ = c.nc.Close()
	if c.id.initiator == "" { // a port scan or a monitor's probe
		c.srv.opt.Logger.Debug("iscsi connection ends without a login", "peer", c.nc.RemoteAddr().String(), "reason", c.why)
		return
	}

	c.srv.opt.Logger.Info("iscsi connection ends", "initiator", c.id.initiator, "target", c.info.IQN,
		"peer", c.nc.RemoteAddr().String(), "reason", c.why)
}

// read processes PDUs until the connection ends or another goroutine takes over as the reader.
func (c *conn) read(mark uint64) {
	var h wire.Header
	if mark != 0 && c.hungUp() { // the previous reader blocked in the device, so the buffered PDUs may be stale
		c.finishReading(errors.New("initiator has closed the connection"))
		return
	}

	for {
		err := c.next(&h, &mark)
		if err == nil {
			continue
		}
		if !errors.Is(err, errRoleLost) {
			c.finishReading(err)
		}
		return
	}
}

func (c *conn) next(h *wire.Header, mark *uint64) error {
	dry := !c.rd.Buffered()
	if !dry {
		full, err := c.out.full()
		if err != nil {
			return err // the buffered PDUs may be stale: the initiator may have resent them on another path
		}
		dry = full
	}

	if dry {
		if err := c.endRound(mark); err != nil {
			return err
		}
	}

	ahs, err := c.rd.Next(h)
	if err != nil {
		return err
	}

	c.lastSeen.Store(c.srv.clock.Load())
	c.pinged.Store(false)
	return c.handle(h, ahs, mark)
}

func (c *conn) hungUp() bool { return !c.srv.closing() && target.HungUp(c.nc) }

// finishReading is called by the last reader when it exits. It drops the writes that have not
// reached the device, because the initiator will never learn their result and will resend them over
// another path, followed by newer writes. Only during server shutdown are completely received
// writes still executed.
func (c *conn) finishReading(err error) {
	if c.srv.closing() {
		c.completeBatch()
	} else if b := c.takeBatch(); b != nil {
		b.scsi.Drop()
		for _, t := range b.tasks {
			c.drop(t)
		}
		b.recycle()
	}

	c.end(err)
	c.out.flush()
	c.wg.Done()
}

// end aborts the connection's commands. Those that the device is executing run to completion. err
// is the reason why the connection ends.
func (c *conn) end(err error) {
	c.mu.Lock()
	if !c.ended {
		c.ended = true
		c.why = err
	}
	c.mu.Unlock()
	if !errors.Is(err, errLoggedOut) && !c.srv.closing() {
		c.out.fail(err)
	}
	c.abortTasks(newAbort(func() {}), everyTask)
}

// kill closes the connection. Any goroutine may call it.
func (c *conn) kill() { _ = c.nc.Close() }

func (c *conn) handle(h *wire.Header, ahs []byte, mark *uint64) error {
	n := h.DataLen()
	switch h.Opcode() {
	case wire.SCSICommand:
		return c.onCommand(h, ahs, mark)
	case wire.DataOut:
		return c.onDataOut(h, mark)
	case wire.NopOut:
		return c.onNopOut(h, n)
	case wire.TaskRequest:
		if err := c.rd.Data(nil, n); err != nil {
			return err
		}
		c.passBatch()
		return c.onTaskRequest(h)
	case wire.TextReq:
		return c.onText(h, n)
	case wire.LogoutReq:
		if err := c.rd.Data(nil, n); err != nil {
			return err
		}
		c.completeBatch()
		return c.onLogout(h)
	}

	if err := c.rd.Data(nil, n); err != nil {
		return err
	}
	if h.Opcode() == wire.LoginReq {
		return c.send.violation(h, "login request in a session")
	}

	c.send.reject(h, rejectNotSupported)
	return nil
}
