package raftstore

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/raftstore/rights"
	"google.golang.org/grpc/credentials"
)

// Protocols of the port, as the TLS handshake names them.
const (
	protoRaft = rights.ProtocolRaft
	protoRPC  = rights.ProtocolRPC
)

const (
	handshakeTimeout = 10 * time.Second
	handshakesAtOnce = 256
	acceptRetryDelay = 50 * time.Millisecond
)

// port accepts connections, finishes their TLS handshake and hands them to the protocol that was agreed on.
type port struct {
	ln      net.Listener
	conf    *tls.Config
	log     *slog.Logger
	cluster string // ours, as certificates name it
	rpc     *branch
	raft    *branch
	server  addressee // that answers Raft here
	join    *branch   // of newcomers with a token; nobody gets there when the authority's certificate is not known
	renew   *branch

	greeting greeting

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// newPort serves on ln. authority is the certificate of the cluster's authority, DER; without it nobody joins by token.
func newPort(ln net.Listener, conf *tls.Config, cluster string, authority []byte, log *slog.Logger) *port {
	conf = conf.Clone()
	conf.NextProtos = []string{protoRPC, protoRaft}
	conf.ClientAuth = tls.RequireAndVerifyClientCert
	conf.MinVersion = tls.VersionTLS13
	p := &port{
		ln: ln, conf: conf, log: log, cluster: cluster,
		rpc: newBranch(ln.Addr()), raft: newBranch(ln.Addr()), join: newBranch(ln.Addr()), renew: newBranch(ln.Addr()),
	}
	newcomers := func(*tls.ClientHelloInfo) (*tls.Config, error) { return nil, nil }
	if authority != nil {
		newcomers = forNewcomers(conf, authority)
	}
	renewals := forRenewals(conf)
	conf.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		if err := p.server.meant(h.SupportedProtos); err != nil {
			return nil, err
		}
		if slices.Equal(h.SupportedProtos, renewals.NextProtos) {
			return renewals, nil
		}
		return newcomers(h)
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.wg.Add(1)
	go p.accept()
	return p
}

func (p *port) accept() {
	defer p.wg.Done()
	for {
		conn, err := p.ln.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) || p.ctx.Err() != nil {
				return
			}
			p.log.Warn("accept", "err", err)
			select {
			case <-p.ctx.Done():
				return
			case <-time.After(acceptRetryDelay): // out of file descriptors, most likely
			}
			continue
		}
		done := p.greeting.begin(conn)
		p.wg.Add(1)
		go func() {
			defer p.wg.Done()
			defer done()
			p.greet(conn)
		}()
	}
}

// greeting are the connections that were not handed to a protocol yet, the oldest first.
type greeting struct {
	mu    sync.Mutex
	conns []net.Conn
}

// begin gives conn a place until done is called. When all are taken the oldest connection ends: a peer that means it needs
// its place for milliseconds, and strangers who say nothing must not keep it waiting.
func (g *greeting) begin(conn net.Conn) (done func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.conns) == handshakesAtOnce {
		_ = g.conns[0].Close() // its handshake fails by that
		g.conns = slices.Delete(g.conns, 0, 1)
	}
	g.conns = append(g.conns, conn)
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if i := slices.Index(g.conns, conn); i >= 0 {
			g.conns = slices.Delete(g.conns, i, i+1)
		}
	}
}

func (p *port) greet(raw net.Conn) {
	ctx, cancel := context.WithTimeout(p.ctx, handshakeTimeout)
	defer cancel()
	conn := tls.Server(raw, p.conf)
	if err := conn.HandshakeContext(ctx); err != nil {
		p.refused(raw.RemoteAddr(), err)
		_ = raw.Close()
		return
	}
	state := conn.ConnectionState()
	var id identity
	var err error
	if right := rights.Protocols[state.NegotiatedProtocol]; !right.Token {
		if id, err = peerIdentity(state); err == nil {
			err = right.Who.Allow(id.key.Bearer)
		}
	}
	if err != nil {
		p.log.Warn("connection refused", "peer", raw.RemoteAddr(), "role", id.role, "name", id.name,
			"protocol", state.NegotiatedProtocol, "err", err)
		_ = conn.Close()
		return
	}
	p.branches()[state.NegotiatedProtocol].deliver(ctx, conn, id)
}

// branches has who answers each protocol. They ask whether the certificate still counts, since a connection outlives that.
func (p *port) branches() map[string]*branch {
	return map[string]*branch{protoRPC: p.rpc, protoRaft: p.raft, enroll.Protocol: p.join, enroll.RenewProtocol: p.renew}
}

// close stops accepting; connections that were handed over live on.
func (p *port) close() error {
	p.cancel()
	err := p.ln.Close()
	p.wg.Wait()
	return errors.Join(err, p.rpc.Close(), p.raft.Close(), p.join.Close(), p.renew.Close())
}

// branch is the listener of one protocol. It knows the connections that it handed out, and closes them when it closes.
type branch struct {
	addr  net.Addr
	conns chan net.Conn
	done  chan struct{}

	mu     sync.Mutex
	closed bool
	live   map[*branchConn]struct{}
}

func newBranch(addr net.Addr) *branch {
	return &branch{addr: addr, conns: make(chan net.Conn), done: make(chan struct{}), live: make(map[*branchConn]struct{})}
}

func (b *branch) deliver(ctx context.Context, conn *tls.Conn, peer identity) {
	c := &branchConn{Conn: conn, peer: peer, branch: b}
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

func (b *branch) Accept() (net.Conn, error) {
	select {
	case c := <-b.conns:
		return c, nil
	case <-b.done:
		return nil, net.ErrClosed
	}
}

// Close ends Accept and all connections that it returned.
func (b *branch) Close() error {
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

func (b *branch) Addr() net.Addr { return b.addr }

// branchConn is a connection that its branch forgets when it is closed.
type branchConn struct {
	*tls.Conn
	peer   identity // zero for a newcomer
	branch *branch
}

func (c *branchConn) Close() error {
	c.branch.mu.Lock()
	delete(c.branch.live, c)
	c.branch.mu.Unlock()
	return c.Conn.Close()
}

// shaken are transport credentials for connections that have their TLS handshake behind them.
type shaken struct {
	credentials.TransportCredentials
}

func (shaken) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	t, ok := conn.(*branchConn)
	if !ok {
		return nil, nil, fmt.Errorf("connection of type %T did not come through the port", conn)
	}
	return conn, credentials.TLSInfo{
		State:          t.ConnectionState(),
		CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity},
	}, nil
}

func (s shaken) Clone() credentials.TransportCredentials {
	return shaken{s.TransportCredentials.Clone()}
}
