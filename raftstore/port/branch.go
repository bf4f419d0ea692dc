package port

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
)

// Branch is the listener of one protocol. It knows the connections that it handed out, and closes them when it closes.
type Branch struct {
	addr  net.Addr
	conns chan net.Conn
	done  chan struct{}

	mu     sync.Mutex
	closed bool
	live   map[*Conn]struct{}
}

// NewBranch returns a listener that has no connection yet.
func NewBranch(addr net.Addr) *Branch {
	return &Branch{addr: addr, conns: make(chan net.Conn), done: make(chan struct{}), live: make(map[*Conn]struct{})}
}

func (b *Branch) deliver(ctx context.Context, conn *tls.Conn, peer Identity) {
	c := &Conn{Conn: conn, Peer: peer, branch: b}
	b.mu.Lock()
	closed := b.closed
	if !closed {
		b.live[c] = struct{}{}
	}
	b.mu.Unlock()
	if closed {
		_ = conn.Close()
		return
	}
	select {
	case b.conns <- c:
	case <-b.done:
		_ = c.Close()
	case <-ctx.Done():
		_ = c.Close()
	}
}

func (b *Branch) Accept() (net.Conn, error) {
	select {
	case c := <-b.conns:
		return c, nil
	case <-b.done:
		return nil, net.ErrClosed
	}
}

// Close ends Accept and all connections that it returned.
func (b *Branch) Close() error {
	b.mu.Lock()
	if !b.closed {
		b.closed = true
		close(b.done)
	}
	live := b.live
	b.live = nil
	b.mu.Unlock()
	for c := range live {
		_ = c.Conn.Close() // whoever uses it sees the end
	}
	return nil
}

func (b *Branch) Addr() net.Addr { return b.addr }

// Conn is a connection that its branch forgets when it is closed.
type Conn struct {
	*tls.Conn
	Peer   Identity // zero for a newcomer
	branch *Branch
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.branch.mu.Lock()
	delete(c.branch.live, c)
	c.branch.mu.Unlock()
	return c.Conn.Close()
}
