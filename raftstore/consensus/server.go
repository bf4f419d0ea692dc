package consensus

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/raftdisk"
)

// Raft's timing and snapshot settings. A node starts an election after a second without contact,
// which is long enough for a machine that is busy compressing.
const (
	heartbeatTimeout = time.Second
	ElectionTimeout  = time.Second
	leaseTimeout     = time.Second
	commitTimeout    = 50 * time.Millisecond
	ProposeTimeout   = 5 * time.Second

	snapshotsKept     = 2
	snapshotThreshold = 8192
	snapshotInterval  = 30 * time.Second
	trailingLogs      = 4096
	AppendEntriesMax  = 256
)

// Options configure a Server.
type Options struct {
	Identity     port.Identity // from the node's certificate
	Address      string        // HOST:PORT at which others reach it
	TLS          *tls.Config
	Bootstrap    bool          // create a new cluster if the directory has none
	Join         []string      // HOST:PORT of members
	SegmentBytes int           // segment size of the log
	Spare        bool          // reserve disk space for the log
	Stall        time.Duration // how long a peer may stall in the middle of a request
	Fault        func() error  // fault injection in raftdisk, for tests
	Repaired     func(string)  // reports a repair at startup to the operator
	Logger       *slog.Logger
}

// Hooks are the only calls that a Server makes into the rest of the node. None may be nil.
type Hooks struct {
	Observer   Observer
	Admit      func(*port.Conn) error // checks that a peer may use the Raft protocol
	Empty      func() bool            // whether the node stores no point
	InitLeader func() error           // runs before a new leader serves requests; retried until it succeeds
	Lead       func(context.Context)  // runs as long as the node leads
	Proposed   func(meta.Kind) error  // runs once Raft has received a command; Propose returns its error
}

// Server is this node's Raft server. It guards the State, which is read with View, Try, Read and
// Wait, and changed with Propose. Its owner calls New, Start and Close. Until Start, the State is
// empty and no leader is known.
type Server struct {
	Discovery *Discovery

	ctx     context.Context
	opt     Options
	hooks   Hooks
	log     *slog.Logger
	dataDir *DataDir
	port    *port.Port
	began   time.Time

	fsm       *fsm
	progress  *catchUpTracker
	voteHold  voteHold
	wal       *raftdisk.Store
	stream    *port.RaftStream
	addresses *addressBook
	transport *inspectingTransport
	core      *raft.Raft
	started   atomic.Bool // the fields above are set
	calls     calls
	lead      *leadership
	wg        sync.WaitGroup
}

// New returns a Server that has not been started. Its background work ends when ctx is canceled.
func New(ctx context.Context, f *DataDir, p *port.Port, opt Options) *Server {
	s := &Server{
		ctx:      ctx,
		opt:      opt,
		log:      opt.Logger,
		dataDir:  f,
		port:     p,
		began:    time.Now(),
		progress: newCatchUpTracker(),
	}

	s.fsm = &fsm{progress: s.progress, state: meta.New(), changed: make(chan struct{})}
	s.fsm.roster.Store(&meta.Roster{})
	s.Discovery = &Discovery{raft: s}
	s.lead = &leadership{server: s, changed: make(chan struct{}), end: make(chan struct{})}
	return s
}

// Start opens the log and snapshots, and starts Raft.
func (s *Server) Start(h Hooks) error {
	s.hooks = h
	if err := s.openRaft(); err != nil {
		return err
	}
	s.lead.wg.Go(s.lead.run)
	s.wg.Go(s.saveNotesLoop)
	s.wg.Go(s.catchUpLoop)
	s.wg.Go(s.Discovery.run)
	return nil
}

// DisconnectSoon closes Raft's connections after ProposeTimeout, unless cancel is called first. A
// closing node waits for its proposals, which would hang forever on a leader whose followers
// respond but store nothing. Once disconnected, the leader steps down and fails them.
func (s *Server) DisconnectSoon() (cancel func() bool) {
	if !s.Running() {
		return func() bool { return false }
	}
	return time.AfterFunc(ProposeTimeout, s.stream.Shutdown).Stop
}

// Close stops Raft and returns when no more commands are applied. The context passed to New must
// already be canceled.
func (s *Server) Close() (err error) {
	s.wg.Wait()
	s.lead.stop()

	if s.core != nil {
		s.calls.close()
		stopped := s.core.Shutdown()
		s.stream.Shutdown() // Raft waits for its goroutines, which may be blocked on unresponsive peers
		err = stopped.Error()
	}

	if s.transport != nil {
		s.transport.stop()
		s.transport.CloseStreams()
		err = errors.Join(err, s.transport.Close())
	}

	if s.wal != nil {
		err = errors.Join(err, s.wal.Close())
	}
	return err
}

// Running reports whether Start has succeeded.
func (s *Server) Running() bool { return s.started.Load() }

// Identity returns the identity in the node's certificate.
func (s *Server) Identity() port.Identity { return s.opt.Identity }

// DirID returns the UUID of the data directory.
func (s *Server) DirID() ident.UUID { return s.dataDir.Identity.ID }

func (s *Server) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(s.dataDir.Identity.Server())
	c.Logger = raftLogger(s.log)
	c.HeartbeatTimeout, c.ElectionTimeout = heartbeatTimeout, ElectionTimeout
	c.LeaderLeaseTimeout, c.CommitTimeout = leaseTimeout, commitTimeout
	c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = snapshotThreshold, snapshotInterval, trailingLogs
	c.MaxAppendEntries = AppendEntriesMax
	c.BatchApplyCh = true
	c.ShutdownOnRemove = false // only Close shuts Raft down, once no call is pending
	c.NoLegacyTelemetry = true
	return c
}

func (s *Server) openRaft() error {
	if err := s.openLog(); err != nil {
		return err
	}

	if doubtful, err := s.voteHold.begin(s.dataDir.Path(OriginFile)); err != nil {
		return err
	} else if doubtful {
		s.log.Warn("this node starts without voting", "err", errVoteHeld)
	}

	conf := s.raftConfig()
	s.port.SetServerID(conf.LocalID)
	snaps, err := raft.NewFileSnapshotStoreWithLogger(s.dataDir.Path("raft"), snapshotsKept, conf.Logger)
	if err != nil {
		return fmt.Errorf("raft snapshots: %w", err)
	}

	s.stream = port.NewRaftStream(s.port.Raft, s.opt.TLS, s.Address(), s.opt.Stall, s.hooks.Admit)
	s.addresses = openAddressBook(s.dataDir.Path("whereabouts.json"), conf.LocalID, raft.ServerAddress(s.Address()), s.log)
	s.transport = newInspectingTransport(s, port.NewRaftTransport(s.stream, s.addresses, conf.Logger))
	s.fsm.observer, s.fsm.log = s.hooks.Observer, s.wal

	if kept, err := snaps.List(); err == nil && len(kept) > 0 { // newest first
		s.fsm.installing.Store(kept[0].Index)
	}

	if s.opt.Bootstrap {
		if err := s.bootstrap(conf, snaps); err != nil {
			return fmt.Errorf("found a cluster: %w", err)
		}
	}

	if s.core, err = raft.NewRaft(conf, s.fsm, s.wal, s.wal, summedSnapshots{snaps, s}, s.transport); err != nil {
		return err
	}
	if err := s.checkOwnID(); err != nil {
		return err
	}

	s.calls.ended = s.wal.WaitAborted()
	context.AfterFunc(s.ctx, s.wal.AbortWaits) // not in Close, which runs after waiting for callers that may be blocked on a full disk
	s.wal.EnableWaits()
	s.addresses.raft.Store(s.core)
	s.started.Store(true)
	return nil
}

// Name returns the node's name.
func (s *Server) Name() string { return s.opt.Identity.Name }

// ID returns the node's Raft server ID, which contains the UUID of its data directory.
func (s *Server) ID() string { return s.dataDir.Identity.Server() }

// Address returns the HOST:PORT at which other machines reach the node for Raft and RPC.
func (s *Server) Address() string { return s.opt.Address }

// Cluster returns the cluster that the node's certificate belongs to.
func (s *Server) Cluster() ident.ClusterID { return s.dataDir.Identity.Cluster }

// WaitReady waits until the cluster is initialized, this node is a member, and the leader is known.
func (s *Server) WaitReady(ctx context.Context) error {
	err := s.Wait(ctx, func(st *meta.State) (bool, error) {
		self, ok := st.Members.Named(s.Name())
		return !st.Cluster().IsZero() && ok && self.ID == s.ID(), nil
	})
	if err != nil {
		return fmt.Errorf("waiting until node %s is a member of the cluster: %w", s.Name(), err)
	}

	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()

	for s.LeaderAddress() == "" {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("waiting for a leader: %w", ctx.Err())
		}
	}

	return nil
}
