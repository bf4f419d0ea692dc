package raftstore

import (
	"errors"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/assembly"
	"github.com/weirstor/weir/raftstore/internal/clones"
	"github.com/weirstor/weir/raftstore/internal/cloud"
	"github.com/weirstor/weir/raftstore/internal/commit"
	"github.com/weirstor/weir/raftstore/internal/dedup"
	"github.com/weirstor/weir/raftstore/internal/interceptor"
	"github.com/weirstor/weir/raftstore/internal/plans"
	"github.com/weirstor/weir/raftstore/internal/points"
	"github.com/weirstor/weir/raftstore/internal/scrub"
	"github.com/weirstor/weir/raftstore/internal/standby"
	"github.com/weirstor/weir/raftstore/internal/status"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	callsAtOncePerConn = 2048 // each group of a gateway may wait for a point while others commit
	stopTimeout        = time.Second
)

// services are the parts that answer calls about groups.
type services struct {
	packs    *commit.PackService
	sessions *commit.SessionService
	lending  *dedup.Service
	points   *points.PointService
	reads    *points.ReadService
	locks    *points.LockService
	disks    *standby.DiskService
	scrubs   *scrub.Service
	clones   *clones.Service
	status   *status.Service
}

func (n *Node) newServices() (s services) {
	o, m, st := &n.opt, n.members, n.store
	s.packs = commit.NewPackService(n.ctx, &n.wg, n.raft, n.peers, st, m.Reports, o.fault, n.log)
	s.sessions = commit.NewSessionService(n.raft, m.Reports, m.Levels, n.contacts, s.packs, o.Now, o.fault, n.log)
	s.lending = dedup.New(n.raft, st.Copies, s.packs, dedup.NewSeedService(n.raft, n.peers, o.Seeds), o.Lending, st.Keys != nil)
	s.points = points.NewPointService(n.raft, m.Reports, m.Levels, st)
	s.scrubs = scrub.New(n.ctx, n.raft, n.peers, st.Copies, n.folder.Path("scrubs"), o.ScrubEvery, o.Now, n.log)
	s.reads = points.NewReadService(n.raft, st.Copies, n.remote, m.Reports, s.scrubs.Damages, n.log)
	s.locks = points.NewLockService(n.raft, m.Reports, m.Levels, s.reads, st.HasBucket())
	s.points.Now = o.Now
	s.disks = standby.New(n.raft, m.Levels, n.peers, st.Copies, st, n.log)
	s.clones = clones.New(n.raft, n.peers, o.Clones, st)
	s.status = status.New(n.raft, m.Reports, st.Copies, n.contacts, n.opt.Now)
	return s
}

// serve starts the gRPC server. The methods of one gRPC service are spread over several parts, so
// an anonymous struct combines them for registration. A missing or ambiguous method is a compile
// error.
func (n *Node) serve(report *status.Reporter, objects *cloud.Collector) {
	s, m := n.services, n.members
	g := interceptor.New(n.ctx, n.raft, m, s.clones, n.opt.Audit, n.opt.Now, n.log)
	n.server = grpc.NewServer(append(rpc.ServerOptions(),
		grpc.Creds(port.Credentials{TransportCredentials: credentials.NewTLS(n.opt.TLS)}),
		grpc.MaxConcurrentStreams(callsAtOncePerConn),
		grpc.UnaryInterceptor(g.Intercept),
		grpc.ChainUnaryInterceptor(rpc.NameCaller),
		grpc.WaitForHandlers(true),
	)...)

	rpc.RegisterProviderServer(n.server, struct {
		rpc.UnsafeProviderServer
		*commit.SessionService
		*commit.PackService
		*points.PointService
		*points.ReadService
		*standby.DiskService
		*status.Service
		*members.Membership
	}{nil, s.sessions, s.packs, s.points, s.reads, s.disks, s.status, m.Membership})

	rpc.RegisterPointsServer(n.server, struct {
		rpc.UnsafePointsServer
		*points.PointService
		*points.LockService
		*standby.DiskService
		*scrub.Service
	}{nil, s.points, s.locks, s.disks, s.scrubs})

	rpc.RegisterClusterServer(n.server, struct {
		rpc.UnsafeClusterServer
		*members.Membership
		*members.Enrolment
	}{nil, m.Membership, m.Enrolment})

	peer.RegisterPeerServer(n.server, struct {
		peer.UnsafePeerServer
		*commit.PackService
		*status.Reporter
		*cloud.Collector
		*members.Enrolment
		*consensus.Discovery
	}{nil, s.packs, report, objects, m.Enrolment, n.raft.Discovery})

	rpc.RegisterJournalServer(n.server, assembly.New(n.raft, n.peers, m.Levels, n.store.Copies, &n.selections, n.opt.Now))
	rpc.RegisterQueriesServer(n.server, queryService{queries: n.opt.Queries})
	rpc.RegisterClonesServer(n.server, s.clones)
	rpc.RegisterPlansServer(n.server, plans.New(n.raft, m.Levels, n.peers, n.opt.PlanMover))

	rpc.RegisterWitnessServer(n.server, struct {
		rpc.UnsafeWitnessServer
		*commit.SessionService
	}{nil, s.sessions})

	rpc.RegisterBlocksServer(n.server, blocksync.Server{Points: s.reads, Frames: s.reads.StoredFrames})
	rpc.RegisterLendingServer(n.server, s.lending)
	rpc.RegisterSignaturesServer(n.server, points.SignatureService{Reads: s.reads})
	rpc.RegisterBulkServer(n.server, s.packs)
	rpc.RegisterRightsServer(n.server, m.Rights)

	n.wg.Go(func() {
		if err := n.server.Serve(n.port.RPC); err != nil && !errors.Is(err, net.ErrClosed) && !errors.Is(err, grpc.ErrServerStopped) {
			n.log.Error("the RPC server has failed", "err", err)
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
