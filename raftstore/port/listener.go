package port

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
)

// ProtocolListener is the net.Listener for one protocol of a Port. It tracks the connections that
// it has accepted, and closes them in Close.
type ProtocolListener struct {
	addr  net.Addr
	conns chan net.Conn
	done  chan struct{}

	mu     sync.Mutex
	closed bool
	live   map[*Conn]struct{}
}

// NewProtocolListener returns a listener that has no connection yet.
func NewProtocolListener(addr net.Addr) *ProtocolListener {
	return &ProtocolListener{
		addr:  addr,
		conns: make(chan net.Conn),
		done:  make(chan struct{}),
		live:  make(map[*Conn]struct{}),
	}
}

func (b *ProtocolListener) deliver(ctx context.Context, conn *tls.Conn, peer Identity) {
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

func (b *ProtocolListener) Accept() (net.Conn, error) {
	select {
	case c := <-b.conns:
		return c, nil
	case <-b.done:
		return nil, net.ErrClosed
	}
}

// Close unblocks Accept and closes all connections that it has returned.
func (b *ProtocolListener) Close() error {
	b.mu.Lock()
	if !b.closed {
		b.closed = true
		close(b.done)
	}

	live := b.live
	b.live = nil
	b.mu.Unlock()

	for c := range live {
		_ = c.Conn.Close() // the connection's user gets an error
	}

	return nil
}

func (b *ProtocolListener) Addr() net.Addr { return b.addr }

// Conn is a connection accepted by a ProtocolListener. Closing it removes it from the
// ProtocolListener.
type Conn struct {
	*tls.Conn
	Peer   Identity // zero for a machine that joins by token
	branch *ProtocolListener
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.branch.mu.Lock()
	delete(c.branch.live, c)
	c.branch.mu.Unlock()
	return c.Conn.Close()
}
