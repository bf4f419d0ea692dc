package nbd

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/halfopen"
)

// ErrServerClosed is returned by Serve after Close.
var ErrServerClosed = errors.New("nbd: server is closed")

// Server serves exports to any number of clients. Its methods are safe for concurrent use.
type Server struct {
	exports Exports
	opt     Options
	monitor *monitor
	bytes   *pool // shared memory allowance of all connections

	ctx    context.Context // canceled by Close to abort handshakes
	cancel context.CancelFunc
	joined sync.WaitGroup // counts the goroutines of connections

	mu struct {
		sync.Mutex
		closed    bool
		listeners map[net.Listener]struct{}
		greeting  []net.Conn // handshakes not finished, oldest first
		sessions  map[*session]struct{}
	}
}

// session is the server's record of a connection in the transmission phase.
type session struct {
	*conn
	since time.Time
}

// SessionInfo describes a client in the transmission phase.
type SessionInfo struct {
	Peer         Peer
	Export       string
	Since        time.Time
	TLS          bool
	ReadOnly     bool
	Attachment   Attachment // the result of Options.Attach
	BytesRead    uint64     // by the client
	BytesWritten uint64     // by the client, payload of WRITE only
	Requests     uint64
	Flushes      uint64 // including the requests with FUA
	InFlight     int    // commands in progress; writes that arrived together count as one
}

// NewServer returns a server for the exports in e. The caller must call Close, even if it never
// calls Serve.
func NewServer(e Exports, opt Options) *Server {
	s := &Server{exports: e, opt: opt.withDefaults(), monitor: newMonitor()}
	s.bytes = newPool(s.opt.TotalBytes)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.mu.listeners = make(map[net.Listener]struct{})
	s.mu.sessions = make(map[*session]struct{})
	return s
}

// Serve accepts connections on l until Close is called, and then returns ErrServerClosed. Any other
// error comes from l. Serve closes l before it returns. Several Serve calls can run concurrently on
// different listeners.
func (s *Server) Serve(l net.Listener) error {
	if !s.addListener(l) {
		_ = l.Close()
		return ErrServerClosed
	}
	defer s.removeListener(l)

	for pause := time.Duration(0); ; {
		conn, err := l.Accept()
		if err == nil {
			pause = 0
			s.admit(conn)
			continue
		}

		if s.isClosed() {
			return ErrServerClosed
		}

		var temporary net.Error
		if errors.As(err, &temporary) && temporary.Timeout() || isExhausted(err) {
			pause = backoff.Policy{First: 5 * time.Millisecond, Max: time.Second}.Next(pause)
			s.opt.Logger.Warn("accept failed, will try again", "err", err, "after", pause)
			if !s.wait(pause) {
				return ErrServerClosed
			}
			continue
		}

		return fmt.Errorf("accept NBD connection: %w", err)
	}
}

// wait sleeps for d. It returns false early if the server is closed.
func (s *Server) wait(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-s.ctx.Done():
		return false
	}
}

// Close stops all Serve calls and handshakes, answers the requests already received, disconnects
// the clients, and waits for all goroutines of the server to exit. Clients that do not read their
// replies are disconnected after Options.DrainTimeout, but a device call in progress is always
// waited for. Repeated calls also wait.
func (s *Server) Close() error {
	s.mu.Lock()
	first := !s.mu.closed
	s.mu.closed = true
	for l := range s.mu.listeners {
		_ = l.Close()
	}

	for c := range s.mu.sessions {
		c.shutdown()
	}
	s.mu.Unlock()

	s.cancel()
	cutOff := time.AfterFunc(s.opt.DrainTimeout, s.disconnect)
	defer cutOff.Stop()

	s.joined.Wait()
	if first {
		s.monitor.close()
	}
	return nil
}

func (s *Server) disconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.mu.sessions {
		c.fail(errors.New("client did not read its last replies"))
	}
}

// Sessions lists the clients in the transmission phase, in no particular order.
func (s *Server) Sessions() []SessionInfo {
	s.mu.Lock()
	defer s.mu.Unlock()

	list := make([]SessionInfo, 0, len(s.mu.sessions))
	for c := range s.mu.sessions {
		list = append(list, SessionInfo{
			Peer:         c.peer,
			Export:       c.export.Name,
			Since:        c.since,
			TLS:          c.tls,
			ReadOnly:     c.readOnly,
			Attachment:   c.attachment,
			InFlight:     c.inFlight(),
			Flushes:      c.stats.flushes.Load(),
			BytesRead:    c.stats.read.Load(),
			BytesWritten: c.stats.written.Load(),
			Requests:     c.stats.requests.Load(),
		})
	}

	return list
}

// admit starts the goroutine for a new connection. If too many handshakes are in progress, it drops
// one of them.
func (s *Server) admit(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.mu.closed {
		_ = conn.Close()
		return
	}

	if len(s.mu.greeting) >= s.opt.MaxHandshakes {
		i := halfopen.Victim(s.mu.greeting, net.Conn.RemoteAddr)
		s.opt.Logger.Warn("too many handshakes at once, dropping the oldest of the host that has the most", "remote", s.mu.greeting[i].RemoteAddr().String())
		_ = s.mu.greeting[i].Close()
		s.mu.greeting = slices.Delete(s.mu.greeting, i, i+1)
	}

	s.mu.greeting = append(s.mu.greeting, conn)
	s.joined.Add(1)
	go func() {
		defer s.joined.Done()
		s.handle(conn)
	}()
}

// endHandshake removes conn from the list of unfinished handshakes.
func (s *Server) endHandshake(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, c := range s.mu.greeting {
		if c == conn {
			s.mu.greeting = append(s.mu.greeting[:i], s.mu.greeting[i+1:]...)
			return
		}
	}
}

// handle serves one connection, from the handshake until it is closed.
func (s *Server) handle(conn net.Conn) {
	log := s.opt.Logger.With("remote", conn.RemoteAddr().String())
	h := &handshake{
		exports:  s.exports,
		opt:      &s.opt,
		log:      log,
		closing:  s.isClosed,
		full:     s.isFull,
		attached: func() { s.endHandshake(conn) },
		conn:     conn,
		r:        bufio.NewReaderSize(conn, 4096),
		w:        bufio.NewWriterSize(conn, 4096),
	}

	_ = conn.SetDeadline(time.Now().Add(s.opt.HandshakeTimeout))
	if err := target.WatchPeer(conn, s.opt.StallTimeout); err != nil {
		log.Debug("a dead host will be detected late", "err", err)
	}

	keepOpen := context.AfterFunc(s.ctx, func() { _ = conn.Close() })
	t, err := h.run(s.ctx)
	keepOpen()
	s.endHandshake(conn)

	if err != nil {
		logEnd(log, "handshake failed", err)
		_ = h.conn.Close()
		return
	}

	early, _ := h.r.Peek(h.r.Buffered())
	s.transmit(h, t, early, log)
}

// transmit runs the transmission phase, ends t and closes the connection.
func (s *Server) transmit(h *handshake, t *negotiated, early []byte, log *slog.Logger) {
	conn := h.conn
	if c, ok := conn.(*tls.Conn); ok {
		c.NetConn().(*target.Tap).Intake = t.intake
	}

	tr, err := newTransport(conn, s.opt.StallTimeout)
	if err != nil {
		log.Warn("connection cannot be served", "err", err)
		t.end()
		_ = conn.Close()
		return
	}

	log = log.With("export", t.export.Name)
	c := &session{conn: newConn(s, t, tr, log), since: time.Now()}
	if err := s.addSession(c); err != nil {
		log.Warn("connection refused", "err", err)
		t.end()
		_ = tr.Close()
		return
	}

	h.leash.hold(c.fail)
	log.Info("client connected", "tls", t.tls, "readonly", t.readOnly)
	stop := c.watchHost()
	err = c.serve(early)
	stop()
	h.leash.hold(nil)
	s.removeSession(c)

	if o, ok := t.attachment.(HangUpObserver); ok && c.endedByHangUp(err) {
		o.HungUp()
	}

	if o, ok := t.attachment.(EndObserver); ok {
		wrote := c.stats.modified.Load()
		o.Ending(c.goodbye.Load(), wrote || c.stats.read.Load() > 0, wrote)
	}

	t.end() // first, so that a client that waits for the connection to close knows that its logout has taken effect
	_ = tr.Close()
	if err != nil {
		logEnd(log, "client disconnected", err)
		return
	}

	log.Info("client disconnected", "requests", c.stats.requests.Load())
}

// logEnd logs the error that ended a connection, at debug level if the client simply went away.
func logEnd(log *slog.Logger, what string, err error) {
	level := slog.LevelWarn
	if errors.Is(err, io.EOF) || errors.Is(err, errAborted) || errors.Is(err, net.ErrClosed) ||
		errors.Is(err, ErrUnknownExport) {
		level = slog.LevelDebug
	}
	log.Log(context.Background(), level, what, "err", err)
}

func (s *Server) addSession(c *session) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.mu.closed {
		return ErrServerClosed
	}
	if n := len(s.mu.sessions); n >= s.opt.MaxConnections {
		return fmt.Errorf("there are already %d connections", n)
	}

	s.mu.sessions[c] = struct{}{}
	s.bytes.share(len(s.mu.sessions), s.opt.TotalBytes)
	s.monitor.add(c.conn)
	return nil
}

func (s *Server) removeSession(c *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.sessions, c)
	s.bytes.share(len(s.mu.sessions), s.opt.TotalBytes)
	s.monitor.remove(c.conn)
}

func (s *Server) addListener(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return false
	}
	s.mu.listeners[l] = struct{}{}
	return true
}

func (s *Server) removeListener(l net.Listener) {
	_ = l.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.listeners, l)
}

func (s *Server) isFull() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.sessions) >= s.opt.MaxConnections
}

func (s *Server) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.closed
}

// inFlight returns the number of commands in progress. The commands that one lane is executing
// count as one.
func (c *conn) inFlight() int {
	n := int(c.unfinished.Load() + c.aside.Load())
	if c.busy.Load() != 0 {
		n++
	}
	return n
}
