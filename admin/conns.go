package admin

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"sync"
)

// connsMax limits the connections to the admin port. Each uses a file descriptor, and the write log
// stops if the process runs out of them.
const connsMax = 1000

// connTracker tracks the connections to the admin port. When there are too many, it closes one that
// is not serving an authenticated caller. It is safe for concurrent use.
type connTracker struct {
	mu     sync.Mutex
	all    map[net.Conn]*conn
	opened uint64 // total number of connections so far
	closed bool
}

// conn is the state of one connection.
type conn struct {
	from   netip.Prefix
	number uint64 // sequence number; lower is older
	silent bool   // no request has arrived yet, as on a browser's speculative connection
	calls  int    // running calls of authenticated callers
}

type connKey struct{}

// connContext is the ConnContext hook of the http.Server. It stores the connection in the request's
// context.
func (s *connTracker) connContext(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// track is the ConnState hook of the http.Server.
func (s *connTracker) track(c net.Conn, state http.ConnState) {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch state {
	case http.StateNew:
		s.addLocked(c)
	case http.StateClosed, http.StateHijacked:
		delete(s.all, c)
	default:
		if k := s.all[c]; k != nil {
			k.silent = false
		}
	}
}

func (s *connTracker) addLocked(c net.Conn) {
	if s.closed {
		closeAbruptly(c)
		return
	}

	if s.all == nil {
		s.all = make(map[net.Conn]*conn)
	}

	s.opened++
	s.all[c] = &conn{from: peerPrefix(c.RemoteAddr()), number: s.opened, silent: true}

	if len(s.all) > connsMax {
		c := s.victimLocked()
		delete(s.all, c)
		closeAbruptly(c)
	}
}

// victimLocked picks the connection to close when there are too many. Among the connections that
// serve no authenticated caller, including the newest one, it picks the oldest of the peer that has
// the most.
func (s *connTracker) victimLocked() (least net.Conn) {
	count := make(map[netip.Prefix]int)
	for _, k := range s.all {
		if k.calls == 0 {
			count[k.from]++
		}
	}

	for c, k := range s.all {
		if k.calls > 0 {
			continue
		}
		if least == nil || count[k.from] > count[s.all[least].from] || count[k.from] == count[s.all[least].from] && k.number < s.all[least].number {
			least = c
		}
	}

	return least
}

// protect protects the connection of an authenticated request from eviction until done is called.
func (s *connTracker) protect(ctx context.Context) (done func()) {
	c, _ := ctx.Value(connKey{}).(net.Conn) // absent in tests that run without a server
	add := func(n int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if k := s.all[c]; k != nil {
			k.calls += n
		}
	}
	add(1)
	return func() { add(-1) }
}

// close closes the connections that have sent no request, and any that arrive later.
// http.Server.Shutdown would wait five seconds for them.
func (s *connTracker) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for c, k := range s.all {
		if k.silent {
			delete(s.all, c)
			closeAbruptly(c)
		}
	}
}

// closeAbruptly closes a connection without the TLS close_notify, which would block on a peer that
// does not read.
func closeAbruptly(c net.Conn) {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	_ = c.Close() // unsent data does not matter
}

// peerPrefix returns the addresses that count as one peer. The holder of an IPv6 address controls
// its whole /64.
func peerPrefix(a net.Addr) netip.Prefix {
	at, err := netip.ParseAddrPort(a.String())
	if err != nil {
		return netip.Prefix{} // all Unix socket clients count as one peer
	}
	ip := at.Addr().Unmap().WithZone("")
	p, _ := ip.Prefix(min(ip.BitLen(), 64)) // cannot fail, because the length fits the address
	return p
}
