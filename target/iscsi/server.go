package iscsi

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/halfopen"
)

// ErrClosed is returned by Serve after Close.
var ErrClosed = errors.New("iscsi server is closed")

// Server serves targets to initiators. All methods may be called from any number of goroutines.
type Server struct {
	targets Targets
	opt     Options
	workers *workers
	watcher watcher
	clock   atomic.Int64 // coarse Unix time in seconds
	share   atomic.Int64 // bytes that each session may use; see Options.shareOf
	closed  atomic.Bool  // Close was called; set under mu
	quit    chan struct{}
	wg      sync.WaitGroup // watcher, housekeeper and one per connection

	mu struct {
		sync.Mutex
		listeners map[net.Listener]struct{}
		conns     map[*conn]struct{}
		handles   map[uint16]*conn       // sessions by TSIH
		sessions  map[sessionKey]*conn   // normal sessions
		units     map[string]exposedUnit // by target name
		lastTSIH  uint16
		order     []*conn // connections that have not logged in, oldest first
	}
}

// NewServer returns a server for targets. It accepts no connections until Serve is called. The
// caller must call Close, even if it never calls Serve.
func NewServer(targets Targets, opt Options) *Server {
	s := &Server{targets: targets, opt: opt.withDefaults(), workers: newWorkers(), quit: make(chan struct{})}
	s.share.Store(s.opt.shareOf(1))
	s.watcher.wake = make(chan struct{}, 1)
	s.clock.Store(time.Now().Unix())
	s.mu.listeners = make(map[net.Listener]struct{})
	s.mu.conns = make(map[*conn]struct{})
	s.mu.handles = make(map[uint16]*conn)
	s.mu.sessions = make(map[sessionKey]*conn)
	s.mu.units = make(map[string]exposedUnit)
	s.wg.Add(2)
	go s.watch()
	go s.housekeep()
	return s
}

// Serve accepts connections on l until l fails or Close is called, in which case it returns
// ErrClosed. It closes l. Several Serve calls can run concurrently on different listeners.
func (s *Server) Serve(l net.Listener) error {
	defer l.Close()
	s.mu.Lock()
	if s.closing() {
		s.mu.Unlock()
		return ErrClosed
	}

	s.mu.listeners[l] = struct{}{}
	s.mu.Unlock()
	defer s.unlisten(l)

	for {
		nc, err := l.Accept()
		if err == nil {
			s.admit(nc)
			continue
		}

		if s.closing() {
			return ErrClosed
		}
		if ne := net.Error(nil); errors.As(err, &ne) && ne.Timeout() {
			continue
		}
		if !temporary(err) {
			return fmt.Errorf("accepting iscsi connections: %w", err)
		}

		s.opt.Logger.Warn("iscsi accept failed", "err", err)
		select { // out of file descriptors: wait for some to be closed
		case <-s.quit:
			return ErrClosed
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func (s *Server) unlisten(l net.Listener) {
	s.mu.Lock()
	delete(s.mu.listeners, l)
	s.mu.Unlock()
}

// closing reports whether Close has been called. It must not take mu: devices call it through
// conn.hungUp while holding their own lock, and a login holds mu while it reads from the disk.
func (s *Server) closing() bool { return s.closed.Load() }

// admit starts serving a new connection. If too many connections have not logged in, it closes one
// of them.
func (s *Server) admit(nc net.Conn) {
	s.mu.Lock()
	if s.closing() {
		s.mu.Unlock()
		_ = nc.Close()
		return
	}

	if err := target.WatchPeer(nc, s.opt.DropAfter); err != nil {
		s.opt.Logger.Debug("a dead host will be detected late", "err", err)
	}

	c := newConn(s, nc)
	s.mu.conns[c] = struct{}{}
	s.mu.order = append(s.mu.order, c)
	var victim *conn

	half := s.mu.order[:0]
	for _, o := range s.mu.order {
		if _, alive := s.mu.conns[o]; alive && !o.entered.Load() {
			half = append(half, o)
		}
	}

	clear(s.mu.order[len(half):])
	s.mu.order = half

	if len(half) > s.opt.HalfOpenMax {
		i := halfopen.Victim(half, func(o *conn) net.Addr { return o.nc.RemoteAddr() })
		victim = half[i]
		s.mu.order = slices.Delete(half, i, i+1)
	}

	s.wg.Go(c.serve)
	s.mu.Unlock()
	if victim != nil {
		victim.kill()
	}
}

// Sessions describes the sessions that are logged in, ordered by their handle.
func (s *Server) Sessions() []SessionInfo {
	s.mu.Lock()
	defer s.mu.Unlock()

	list := make([]SessionInfo, 0, len(s.mu.handles))
	for _, c := range s.mu.handles {
		list = append(list, SessionInfo{
			Initiator:    c.id.initiator,
			IQN:          c.info.IQN,
			Peer:         c.nc.RemoteAddr().String(),
			TSIH:         c.tsih,
			InFlight:     int(c.window.inflight.Load()),
			LastSeen:     time.Unix(c.lastSeen.Load(), 0),
			User:         c.user,
			Since:        c.since,
			ReadOnly:     c.nexus != nil && c.nexus.WriteProtected(),
			Commands:     c.stats.commands.Load(),
			BytesRead:    c.stats.read.Load(),
			BytesWritten: c.stats.written.Load(),
			Flushes:      c.stats.flushes.Load(),
			Attachment:   c.attached,
		})
	}

	sort.Slice(list, func(i, j int) bool { return list[i].TSIH < list[j].TSIH })
	return list
}

// housekeep updates the clock, pings idle initiators and closes dead connections once a second,
// until quit is closed.
func (s *Server) housekeep() {
	defer s.wg.Done()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()

	for {
		select {
		case <-s.quit:
			return
		case now := <-tick.C:
			s.clock.Store(now.Unix())
			s.checkIdle(now.Unix())
		}
	}
}

// checkIdle pings or closes the logged-in connections that have been idle for too long. A login has
// its own deadline.
func (s *Server) checkIdle(now int64) {
	var silent, dead []*conn
	s.mu.Lock()
	for _, c := range s.mu.handles {
		quiet := time.Duration(now-c.lastSeen.Load()) * time.Second
		switch {
		case !c.loggedIn.Load():
		case quiet >= s.opt.DropAfter:
			dead = append(dead, c)
		case quiet >= s.opt.PingAfter && c.nexus != nil && !c.pinged.Swap(true):
			silent = append(silent, c)
		}
	}
	s.mu.Unlock()

	for _, c := range silent {
		s.wg.Go(c.ping) // writing to a dead peer may block
	}

	for _, c := range dead {
		s.opt.Logger.Warn("iscsi initiator does not respond", "initiator", c.id.initiator, "target", c.info.IQN)
		c.kill()
	}
}

// Close stops listening, asks every initiator to log out, and waits up to LogoutGrace. It then ends
// the remaining sessions: commands in progress are answered, and no others are started. It returns
// when all goroutines of the server have exited. Repeated calls only wait.
func (s *Server) Close() error {
	s.mu.Lock()
	if s.closing() {
		s.mu.Unlock()
		s.wg.Wait()
		return nil
	}

	s.closed.Store(true)
	for l := range s.mu.listeners {
		_ = l.Close()
	}

	conns := make([]*conn, 0, len(s.mu.conns))
	for c := range s.mu.conns {
		conns = append(conns, c)
	}
	s.mu.Unlock()

	s.logoutAll(conns)
	close(s.quit)
	s.wg.Wait()
	s.workers.close()
	return nil
}

// closeTimeout is how long a closing connection may take to send its final responses.
const closeTimeout = 5 * time.Second

// logoutAll ends conns. It first asks normal sessions to log out and gives them LogoutGrace to do
// so.
func (s *Server) logoutAll(conns []*conn) {
	var asked []*conn
	for _, c := range conns {
		if c.loggedIn.Load() && c.info.IQN != "" {
			asked = append(asked, c)
			s.wg.Go(func() { c.send.requestLogout(int(s.opt.LogoutGrace / time.Second)) })
		} else {
			c.kill()
		}
	}

	grace := time.NewTimer(s.opt.LogoutGrace)
	defer grace.Stop()

	for _, c := range asked {
		select {
		case <-c.done:
			continue
		case <-grace.C:
		}
		break
	}

	for _, c := range asked {
		_ = c.nc.SetReadDeadline(time.Now()) // stops the reader; commands in progress are still answered
		_ = c.nc.SetWriteDeadline(time.Now().Add(closeTimeout))
	}
}

// temporary reports whether accepting may work again later.
func temporary(err error) bool {
	var ne interface{ Temporary() bool }
	return errors.As(err, &ne) && ne.Temporary()
}
