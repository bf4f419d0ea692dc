package raftstore

import (
	"errors"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	callsAtOncePerConn = 2048             // each group of a gateway may wait for a point while others commit
	callTimeout        = 60 * time.Second // for callers that set no deadline
	waitTimeout        = 10 * time.Minute // the same for WaitPoint and VerifyDisk
	stopTimeout        = time.Second
)

// services are the parts that answer calls about groups.
type services struct {
	packs    *packService
	sessions *sessionService
	lending  *lendingService
	points   *pointService
	reads    *readService
	locks    *lockService
	disks    *diskService
	scrubs   *scrubService
	clones   *cloneService
	status   *statusService
}

func (n *Node) newServices() (s services) {
	o, m, st := &n.opt, n.members, n.store
	s.packs = &packService{ctx: n.ctx, wg: &n.wg, raft: n.raft, peers: n.peers, packs: st.packs, deleter: st.deleter, fault: o.fault, log: n.log,
		acks: newAckCache(), limiter: newSendLimiter()}
	s.sessions = &sessionService{raft: n.raft, reports: m.Reports, levels: m.Levels, packs: s.packs, now: o.Now, fault: o.fault, log: n.log}
	s.lending = &lendingService{raft: n.raft, copies: st.copies, packs: s.packs, lenders: newLenders(), lending: o.Lending, encrypted: st.keys != nil}
	s.points = &pointService{raft: n.raft, reports: m.Reports, levels: m.Levels, store: st}
	s.reads = &readService{raft: n.raft, copies: st.copies, remote: st.remote, log: n.log}
	s.locks = &lockService{raft: n.raft, reports: m.Reports, levels: m.Levels, reads: s.reads, inBucket: st.bucket != nil}
	s.disks = &diskService{raft: n.raft, levels: m.Levels, peers: n.peers, copies: st.copies, log: n.log}
	s.scrubs = &scrubService{ctx: n.ctx, raft: n.raft, peers: n.peers, copies: st.copies, now: o.Now, log: n.log,
		schedule: openSchedule(n.folder.Path("scrubs"), o.ScrubEvery, o.Now, n.log)}
	s.clones = &cloneService{raft: n.raft, peers: n.peers, clones: o.Clones}
	s.status = &statusService{raft: n.raft, reports: m.Reports, copies: st.copies, contacts: n.contacts, reunion: n.raft.Reunion}
	return s
}

// serve answers gRPC. A service of the protocol is put together of the parts that have its methods; one that lacks any does not compile.
func (n *Node) serve(report *reporter, objects *objectCollector) {
	s, m := n.services, n.members
	g := &gate{ctx: n.ctx, raft: n.raft, admission: m.Admission, reports: m.Reports, levels: m.Levels, clones: s.clones, audit: n.opt.Audit, log: n.log}
	n.server = grpc.NewServer(append(rpc.ServerOptions(),
		grpc.Creds(port.Credentials{TransportCredentials: credentials.NewTLS(n.opt.TLS)}),
		grpc.MaxConcurrentStreams(callsAtOncePerConn),
		grpc.UnaryInterceptor(g.intercept),
		grpc.WaitForHandlers(true),
	)...)
	rpc.RegisterProviderServer(n.server, struct {
		rpc.UnsafeProviderServer
		*sessionService
		*packService
		*pointService
		*readService
		*diskService
		*statusService
		*members.Membership
	}{nil, s.sessions, s.packs, s.points, s.reads, s.disks, s.status, m.Membership})
	rpc.RegisterPointsServer(n.server, struct {
		rpc.UnsafePointsServer
		*pointService
		*lockService
		*diskService
		*scrubService
	}{nil, s.points, s.locks, s.disks, s.scrubs})
	rpc.RegisterClusterServer(n.server, struct {
		rpc.UnsafeClusterServer
		*members.Membership
		*members.Enrolment
	}{nil, m.Membership, m.Enrolment})
	peer.RegisterPeerServer(n.server, struct {
		peer.UnsafePeerServer
		*packService
		*reporter
		*objectCollector
		*members.Enrolment
		*consensus.Reunion
	}{nil, s.packs, report, objects, m.Enrolment, n.raft.Reunion})
	rpc.RegisterClonesServer(n.server, s.clones)
	rpc.RegisterLendingServer(n.server, s.lending)
	rpc.RegisterBulkServer(n.server, s.packs)
	rpc.RegisterRightsServer(n.server, m.Rights)
	n.wg.Go(func() {
		if err := n.server.Serve(n.port.RPC); err != nil && !errors.Is(err, net.ErrClosed) && !errors.Is(err, grpc.ErrServerStopped) {
			n.log.Error("serving", "err", err)
		}
	})
}

func (n *Node) stopServing() {
	if n.server == nil {
		return
	}
	timer := time.AfterFunc(stopTimeout, n.server.Stop)
	defer timer.Stop()
	n.server.GracefulStop()
}
