package raftstore

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	newcomersAtOnce = 8
	requestTimeout  = 5 * time.Second  // for the request to arrive
	newcomerTimeout = 25 * time.Second // less than a newcomer waits
)

// forNewcomers lets those in without a certificate who speak nothing but the protocol of newcomers. They are shown the
// authority's certificate behind the node's, since they know its fingerprint only.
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

// refused says why a peer was not let in; one that comes from another cluster is named.
func (p *port) refused(from net.Addr, err error) {
	var bad *tls.CertificateVerificationError
	if !errors.As(err, &bad) || len(bad.UnverifiedCertificates) == 0 {
		p.log.Debug("handshake", "peer", from, "err", err)
		return
	}
	id, idErr := identityOf(bad.UnverifiedCertificates[0])
	if idErr == nil && id.cluster != p.cluster {
		p.log.Warn("connection refused: it comes from another cluster", "peer", from, "role", id.role, "name", id.name,
			"cluster", id.cluster, "ours", p.cluster)
		return
	}
	p.log.Warn("connection refused", "peer", from, "role", id.role, "name", id.name, "err", err)
}

// serveNewcomers answers those who come with a token.
func (n *Node) serveNewcomers(s *server) {
	defer n.wg.Done()
	slots := make(chan struct{}, newcomersAtOnce)
	for {
		conn, err := n.port.join.Accept()
		if err != nil {
			return
		}
		select {
		case slots <- struct{}{}:
		case <-n.ctx.Done():
			_ = conn.Close()
			return
		}
		n.wg.Add(1)
		go func() {
			defer n.wg.Done()
			defer func() { <-slots }()
			defer func() { _ = conn.Close() }() // what was to be said was said
			if err := n.greetNewcomer(s, conn); err != nil {
				n.log.Info("a newcomer was not served", "peer", conn.RemoteAddr(), "err", err)
			}
		}()
	}
}

func (n *Node) greetNewcomer(s *server, conn net.Conn) error {
	ctx, cancel := context.WithTimeout(n.ctx, newcomerTimeout)
	defer cancel()
	if err := conn.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	defer context.AfterFunc(n.ctx, func() { _ = conn.Close() })()
	var req enroll.Request
	if err := enroll.ReadMessage(conn, &req); err != nil {
		return err
	}
	if err := conn.SetDeadline(time.Now().Add(newcomerTimeout)); err != nil {
		return err
	}
	reply, err := s.admitNewcomer(ctx, &peer.EnrollRequest{Secret: req.Secret, Role: req.Role, Name: req.Name, Csr: req.CSR})
	change := Change{Role: "newcomer", From: conn.RemoteAddr().String(), Action: "enroll", Target: req.Role + "/" + req.Name,
		Request: map[string]any{"id": meta.TokenHash(enroll.Hash(req.Secret)).String()}}
	if err != nil {
		n.opt.Audit.Refused(change, err)
		n.log.Warn("newcomer refused", "peer", conn.RemoteAddr(), "role", req.Role, "name", req.Name, "err", err)
		return enroll.WriteMessage(conn, enroll.Reply{Error: err.Error()})
	}
	change.Role, change.Name = req.Role, req.Name
	noteDone(n.ctx, n.opt.Audit, change)
	return enroll.WriteMessage(conn, enroll.Reply{
		Certificate: reply.GetCertificate(), Authority: n.opt.AuthorityCertificate, Key: reply.GetKey(), Addresses: reply.GetAddresses(),
	})
}

// admitNewcomer asks the leader, wherever that is.
func (s *server) admitNewcomer(ctx context.Context, r *peer.EnrollRequest) (*peer.EnrollReply, error) {
	if s.lead.ready() {
		reply, err := s.Enroll(ctx, r)
		if !errors.Is(err, rpc.ErrNotLeader) {
			return reply, err
		}
	}
	var addrs []string
	for _, m := range s.members() {
		addrs = append(addrs, string(m.Address))
	}
	if len(addrs) == 0 {
		return nil, fmt.Errorf("%w: node %s is no member of its cluster yet", rpc.ErrNoQuorum, s.opt.Name)
	}
	c, err := rpc.Dial(rpc.ClientOptions{Addresses: addrs, TLS: s.opt.TLS})
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }() // nothing is left to do on it
	return peer.NewPeerClient(c).Enroll(ctx, r)
}
