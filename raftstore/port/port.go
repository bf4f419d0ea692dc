package port

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/target/backoff"
)

// Protocols of the port, as the TLS handshake names them.
const (
	ProtoRaft = rights.ProtocolRaft
	ProtoRPC  = rights.ProtocolRPC
)

const (
	handshakeTimeout = 10 * time.Second
	handshakesAtOnce = 256
	acceptRetryDelay = 50 * time.Millisecond
)

// Port accepts connections, finishes their TLS handshake and hands them to the protocol that was agreed on.
type Port struct {
	ln      net.Listener
	conf    *tls.Config
	log     *slog.Logger
	cluster string // ours, as certificates name it
	RPC     *Branch
	Raft    *Branch
	server  addressee // that answers Raft here
	Join    *Branch   // of newcomers with a token; nobody gets there when the authority's certificate is not known
	Renew   *Branch

	greeting greeting

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// New serves on ln. authority is the certificate of the cluster's authority, DER; without it nobody joins by token.
func New(ln net.Listener, conf *tls.Config, cluster string, authority []byte, log *slog.Logger) *Port {
	conf = conf.Clone()
	conf.NextProtos = []string{ProtoRPC, ProtoRaft}
	conf.ClientAuth = tls.RequireAndVerifyClientCert
	conf.MinVersion = tls.VersionTLS13
	p := &Port{
		ln: ln, conf: conf, log: log, cluster: cluster,
		RPC: NewBranch(ln.Addr()), Raft: NewBranch(ln.Addr()), Join: NewBranch(ln.Addr()), Renew: NewBranch(ln.Addr()),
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

func (p *Port) accept() {
	defer p.wg.Done()
	for {
		conn, err := p.ln.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) || p.ctx.Err() != nil {
				return
			}
			p.log.Warn("accept", "err", err)
			if backoff.Sleep(p.ctx, acceptRetryDelay) != nil { // out of file descriptors, most likely
				return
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

// begin counts conn among the handshakes until done is called. When they are too many the oldest connection ends: a peer that means it needs
// only milliseconds, and strangers who say nothing must not keep it waiting.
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

func (p *Port) greet(raw net.Conn) {
	ctx, cancel := context.WithTimeout(p.ctx, handshakeTimeout)
	defer cancel()
	conn := tls.Server(raw, p.conf)
	if err := conn.HandshakeContext(ctx); err != nil {
		p.refused(raw.RemoteAddr(), err)
		_ = raw.Close()
		return
	}
	state := conn.ConnectionState()
	var id Identity
	var err error
	if right := rights.Protocols[state.NegotiatedProtocol]; !right.Token {
		if id, err = peerIdentity(state); err == nil {
			err = right.Who.Allow(id.Key.Bearer)
		}
	}
	if err != nil {
		p.log.Warn("connection refused", "peer", raw.RemoteAddr(), "role", id.Role, "name", id.Name,
			"protocol", state.NegotiatedProtocol, "err", err)
		_ = conn.Close()
		return
	}
	p.branches()[state.NegotiatedProtocol].deliver(ctx, conn, id)
}

// branches has who answers each protocol. They ask whether the certificate still counts, since a connection outlives that.
func (p *Port) branches() map[string]*Branch {
	return map[string]*Branch{ProtoRPC: p.RPC, ProtoRaft: p.Raft, enroll.Protocol: p.Join, enroll.RenewProtocol: p.Renew}
}

// Close stops accepting; connections that were handed over live on.
func (p *Port) Close() error {
	p.cancel()
	err := p.ln.Close()
	p.wg.Wait()
	return errors.Join(err, p.RPC.Close(), p.Raft.Close(), p.Join.Close(), p.Renew.Close())
}

// refused says why a peer was not let in; one that comes from another cluster is named.
func (p *Port) refused(from net.Addr, err error) {
	var bad *tls.CertificateVerificationError
	if !errors.As(err, &bad) || len(bad.UnverifiedCertificates) == 0 {
		p.log.Debug("handshake", "peer", from, "err", err)
		return
	}
	id, idErr := IdentityOf(bad.UnverifiedCertificates[0])
	if idErr == nil && id.Cluster != p.cluster {
		p.log.Warn("connection refused: it comes from another cluster", "peer", from, "role", id.Role, "name", id.Name,
			"cluster", id.Cluster, "ours", p.cluster)
		return
	}
	p.log.Warn("connection refused", "peer", from, "role", id.Role, "name", id.Name, "err", err)
}

// forNewcomers lets those in without a certificate who speak nothing but the protocol of newcomers. They are shown the
// authority's certificate after the node's, since they know its fingerprint only.
func forNewcomers(conf *tls.Config, authority []byte) func(*tls.ClientHelloInfo) (*tls.Config, error) {
	open := conf.Clone()
	open.ClientAuth = tls.NoClientCert
	open.NextProtos = []string{enroll.Protocol}
	open.SessionTicketsDisabled = true
	open.Certificates = nil
	open.GetCertificate = func(h *tls.ClientHelloInfo) (own *tls.Certificate, err error) {
		if own = &conf.Certificates[0]; conf.GetCertificate != nil {
			if own, err = conf.GetCertificate(h); err != nil {
				return nil, err
			}
		}
		return &tls.Certificate{Certificate: append(slices.Clone(own.Certificate), authority), PrivateKey: own.PrivateKey}, nil
	}
	return func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Equal(h.SupportedProtos, open.NextProtos) {
			return open, nil
		}
		return nil, nil // as all others
	}
}

// forRenewals is conf for those who speak the protocol of renewals. A certificate is judged by the day on which it began: a
// machine that was off for long, or comes from a backup, has one that has ended.
func forRenewals(conf *tls.Config) *tls.Config {
	c := conf.Clone()
	c.ClientAuth, c.NextProtos, c.SessionTicketsDisabled = tls.RequireAnyClientCert, []string{enroll.RenewProtocol}, true
	c.VerifyConnection = func(s tls.ConnectionState) error {
		cert := s.PeerCertificates[0]
		_, err := cert.Verify(x509.VerifyOptions{Roots: conf.ClientCAs, CurrentTime: cert.NotBefore.Add(backdated),
			KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		return err
	}
	return c
}

// Protocols lists what the port offers or hands on.
func (p *Port) Protocols() []string {
	return slices.AppendSeq(slices.Clone(p.conf.NextProtos), maps.Keys(p.branches()))
}
