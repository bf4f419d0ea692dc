package raftstore

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"time"

	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/replicate/rpc"
)

// forRenewals is conf for those who speak the protocol of renewals. A certificate is held to the day on which it began: a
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

// serveRenewals answers those who ask for a later end of their certificate, one after the other: nothing is read from them.
func serveRenewals(n *Node) {
	for {
		conn, err := n.port.renew.Accept()
		if err != nil {
			return
		}
		var reply enroll.Reply
		if reply.Certificate, err = renew(n, conn.(*branchConn)); err != nil {
			reply.Error = err.Error()
		}
		err = errors.Join(conn.SetDeadline(time.Now().Add(requestTimeout)), enroll.WriteMessage(conn, reply), conn.Close())
		if err != nil {
			n.log.Debug("renewal", "peer", conn.RemoteAddr(), "err", err)
		}
	}
}

func renew(n *Node, conn *branchConn) ([]byte, error) {
	change := conn.change("renewCertificate", conn.peer.name)
	err := n.admission.call(n.ctx, conn.peer, false)
	if errors.Is(err, rpc.ErrDenied) {
		n.opt.Audit.Refused(change, err)
	}
	if err != nil {
		return nil, err
	}
	if n.opt.Renew == nil {
		return nil, errors.New("this node does not have the key of the authority")
	}
	end, err := n.opt.Audit.Begin(n.ctx, change)
	if err != nil {
		return nil, err
	}
	cert, err := n.opt.Renew(conn.ConnectionState().PeerCertificates[0])
	end(err)
	return cert, err
}
