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
	"github.com/weirstor/weir/replicate/dial"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/backoff"
)

// ALPN names of the port's protocols.
const (
	ProtoRaft = rights.ProtocolRaft
	ProtoRPC  = rights.ProtocolRPC
)

const (
	handshakeTimeout = 10 * time.Second
	handshakesAtOnce = 256
	acceptRetryDelay = 50 * time.Millisecond
)

// Port accepts connections, completes their TLS handshake, and passes each to the ProtocolListener
// of the negotiated protocol.
type Port struct {
	ln      net.Listener
	conf    *tls.Config
	log     *slog.Logger
	cluster string // this cluster's ID, as it appears in certificates
	RPC     *ProtocolListener
	Raft    *ProtocolListener
	server  serverID          // the Raft server behind this port
	Join    *ProtocolListener // for machines that join by token; unused if the authority's certificate is unknown
	Renew   *ProtocolListener

	handshakes handshakes

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// New starts accepting connections on ln. authority is the DER certificate of the cluster's
// certificate authority. If it is nil, joining by token is disabled.
func New(ln net.Listener, conf *tls.Config, cluster string, authority []byte, log *slog.Logger) *Port {
	conf = conf.Clone()
	conf.NextProtos = []string{ProtoRPC, ProtoRaft}
	conf.ClientAuth = tls.RequireAndVerifyClientCert
	conf.MinVersion = tls.VersionTLS13

	p := &Port{
		ln:      ln,
		conf:    conf,
		log:     log,
		cluster: cluster,
		RPC:     NewProtocolListener(ln.Addr()),
		Raft:    NewProtocolListener(ln.Addr()),
		Join:    NewProtocolListener(ln.Addr()),
		Renew:   NewProtocolListener(ln.Addr()),
	}

	newcomers := func(*tls.ClientHelloInfo) (*tls.Config, error) { return nil, nil }
	if authority != nil {
		newcomers = configForEnrollment(conf, authority)
	}

	renewals := configForRenewal(conf)
	conf.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		if err := p.server.checkTarget(h.SupportedProtos); err != nil {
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
			p.log.Warn("cannot accept a connection", "err", err)
			if backoff.Sleep(p.ctx, acceptRetryDelay) != nil { // out of file descriptors, most likely
				return
			}
			continue
		}

		_ = target.WatchPeer(conn, rpc.SilenceMax) // after a failure, the pings still find a dead peer
		conn = dial.Accepted(conn)
		done := p.handshakes.begin(conn)
		p.wg.Add(1)

		go func() {
			defer p.wg.Done()
			defer done()
			p.handshake(conn)
		}()
	}
}

// handshakes tracks the connections that have not been passed to a ProtocolListener yet, oldest
// first.
type handshakes struct {
	mu    sync.Mutex
	conns []net.Conn
}

// begin tracks conn until done is called. If too many handshakes are pending, it closes the oldest
// connection. A real peer needs only milliseconds, and must not be held up by clients that connect
// and send nothing.
func (g *handshakes) begin(conn net.Conn) (done func()) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if len(g.conns) == handshakesAtOnce {
		_ = g.conns[0].Close() // this makes its handshake fail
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

func (p *Port) handshake(raw net.Conn) {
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
			err = right.Who.Allow(id.Key.Subject)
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

// branches maps each protocol to its ProtocolListener. The protocol handlers check whether a
// certificate is still accepted, because a connection can outlive a revocation.
func (p *Port) branches() map[string]*ProtocolListener {
	return map[string]*ProtocolListener{
		ProtoRPC:             p.RPC,
		ProtoRaft:            p.Raft,
		enroll.Protocol:      p.Join,
		enroll.RenewProtocol: p.Renew,
	}
}

// Close stops accepting connections and closes all Branches, including the connections that they
// have handed out.
func (p *Port) Close() error {
	p.cancel()
	err := p.ln.Close()
	p.wg.Wait()
	return errors.Join(err, p.RPC.Close(), p.Raft.Close(), p.Join.Close(), p.Renew.Close())
}

// refused logs why a handshake failed. It points out a peer from another cluster.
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

// configForEnrollment returns a GetConfigForClient function that requires no certificate from
// clients that offer only the join protocol. They are sent the authority's certificate after the
// node's, because they know only its fingerprint.
func configForEnrollment(conf *tls.Config, authority []byte) func(*tls.ClientHelloInfo) (*tls.Config, error) {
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
		return nil, nil // use the default configuration
	}
}

// configForRenewal returns the variant of conf for the renewal protocol. It verifies a client
// certificate as of its time of issue, because a machine that was off for a long time or was
// restored from a backup has an expired one.
func configForRenewal(conf *tls.Config) *tls.Config {
	c := conf.Clone()
	c.ClientAuth, c.NextProtos, c.SessionTicketsDisabled = tls.RequireAnyClientCert, []string{enroll.RenewProtocol}, true

	c.VerifyConnection = func(s tls.ConnectionState) error {
		cert := s.PeerCertificates[0]
		_, err := cert.Verify(x509.VerifyOptions{
			Roots:       conf.ClientCAs,
			CurrentTime: cert.NotBefore.Add(backdated),
			KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		})
		return err
	}

	return c
}

// Protocols returns the protocols that the port offers or has a ProtocolListener for. The list may
// contain duplicates.
func (p *Port) Protocols() []string {
	return slices.AppendSeq(slices.Clone(p.conf.NextProtos), maps.Keys(p.branches()))
}
