package members

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	enrollmentsMax    = 8
	requestTimeout    = 5 * time.Second  // for the request to arrive
	enrollmentTimeout = 25 * time.Second // shorter than the client's timeout
)

// Serve handles join and renewal requests until the node's context is canceled.
func (e *Enrolment) Serve() {
	e.wg.Go(e.serveEnrollments)
	e.wg.Go(e.serveRenewals)
	<-e.ctx.Done()
	_ = e.port.Join.Close() // harmless: clients retry
	_ = e.port.Renew.Close()
	e.wg.Wait()
}

// serveEnrollments handles connections from new machines that present a token.
func (e *Enrolment) serveEnrollments() {
	running := make(chan struct{}, enrollmentsMax)
	for {
		conn, err := e.port.Join.Accept()
		if err != nil {
			return
		}

		select {
		case running <- struct{}{}:
		case <-e.ctx.Done():
			_ = conn.Close()
			return
		}

		e.wg.Add(1)

		go func() {
			defer e.wg.Done()
			defer func() { <-running }()
			defer func() { _ = conn.Close() }() // the reply has been sent
			if err := e.handleEnrollment(conn); err != nil {
				e.log.Info("a join request was not served", "peer", conn.RemoteAddr(), "err", err)
			}
		}()
	}
}

func (e *Enrolment) handleEnrollment(conn net.Conn) error {
	ctx, cancel := context.WithTimeout(e.ctx, enrollmentTimeout)
	defer cancel()

	if err := conn.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	defer context.AfterFunc(e.ctx, func() { _ = conn.Close() })()

	var req enroll.Request
	if err := enroll.ReadMessage(conn, &req); err != nil {
		return err
	}
	if err := conn.SetDeadline(time.Now().Add(enrollmentTimeout)); err != nil {
		return err
	}

	reply, err := e.admitNewcomer(ctx, &peer.EnrollRequest{
		Secret: req.Secret,
		Role:   req.Role,
		Name:   req.Name,
		Csr:    req.CSR,
	})

	change := port.Change{
		Role:    "newcomer",
		From:    conn.RemoteAddr().String(),
		Action:  "enroll",
		Target:  req.Role + "/" + req.Name,
		Request: map[string]any{"id": meta.TokenHash(enroll.Hash(req.Secret)).String()},
	}

	if err != nil {
		e.opt.Audit.Refused(change, err)
		e.log.Warn("join request refused", "peer", conn.RemoteAddr(), "role", req.Role, "name", req.Name, "err", err)
		return enroll.WriteMessage(conn, enroll.Reply{Error: err.Error()})
	}

	change.Role, change.Name = req.Role, req.Name
	port.AuditDone(e.ctx, e.opt.Audit, change)

	return enroll.WriteMessage(conn, enroll.Reply{
		Certificate: reply.GetCertificate(),
		Authority:   e.opt.AuthorityCertificate,
		Key:         reply.GetKey(),
		Addresses:   reply.GetAddresses(),
	})
}

// admitNewcomer handles the request on the leader, forwarding it there if necessary.
func (e *Enrolment) admitNewcomer(ctx context.Context, r *peer.EnrollRequest) (*peer.EnrollReply, error) {
	if e.raft.Leading() {
		reply, err := e.Enroll(ctx, r)
		if !errors.Is(err, rpc.ErrNotLeader) {
			return reply, err
		}
	}

	var addrs []string
	for _, m := range e.raft.Members() {
		addrs = append(addrs, string(m.Address))
	}

	if len(addrs) == 0 {
		return nil, fmt.Errorf("%w: node %s is not a member of its cluster yet", rpc.ErrNoQuorum, e.raft.Name())
	}

	c, err := rpc.Dial(rpc.ClientOptions{Addresses: addrs, TLS: e.opt.TLS})
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }() // the call has finished
	return peer.NewPeerClient(c).Enroll(ctx, r)
}

// serveRenewals handles certificate renewals. It can do so serially, because it reads nothing from
// the clients.
func (e *Enrolment) serveRenewals() {
	for {
		conn, err := e.port.Renew.Accept()
		if err != nil {
			return
		}

		var reply enroll.Reply
		if reply.Certificate, err = e.renew(conn.(*port.Conn)); err != nil {
			reply.Error = err.Error()
		}

		err = conn.SetDeadline(time.Now().Add(requestTimeout))
		if err == nil {
			err = enroll.WriteMessage(conn, reply)
		}
		err = errors.Join(err, conn.Close())
		if err != nil {
			e.log.Debug("renewal", "peer", conn.RemoteAddr(), "err", err)
		}
	}
}

func (e *Enrolment) renew(conn *port.Conn) ([]byte, error) {
	change := conn.Change("renewCertificate", conn.Peer.Name)
	err := e.admission.Call(e.ctx, conn.Peer, false)
	if errors.Is(err, rpc.ErrDenied) {
		e.opt.Audit.Refused(change, err)
	}
	if err != nil {
		return nil, err
	}
	if e.opt.Renew == nil {
		return nil, errors.New("this node does not have the key of the authority")
	}

	end, err := e.opt.Audit.Begin(e.ctx, change)
	if err != nil {
		return nil, err
	}

	cert, err := e.opt.Renew(conn.ConnectionState().PeerCertificates[0])
	end(err)
	return cert, err
}
