package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/internal/cloud"
	"github.com/weirstor/weir/raftstore/internal/leader"
	"github.com/weirstor/weir/raftstore/internal/status"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
)

// Node is one member of the provider cluster. It opens, connects and closes the parts that the
// package comment lists. All methods are safe for concurrent use.
type Node struct {
	opt Options
	log *slog.Logger

	folder     *consensus.DataDir
	port       *port.Port
	peers      *port.Peers
	raft       *consensus.Server
	contacts   *contact.Tracker
	remote     *store.RemoteReplicas
	bucket     *cloud.Bucket // nil: no bucket is configured
	store      *store.Store
	members    *members.Parts
	services   services
	selections leader.Selections
	server     *grpc.Server

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	once   sync.Once
}

// Open starts a node on its data directory, and returns once the node answers on its port. Use
// WaitReady to wait for the cluster. With a new directory, the node creates a cluster (Bootstrap),
// keeps trying in the background to join one (Join), or waits to be added.
func Open(opt Options) (*Node, error) {
	if err := opt.complete(); err != nil {
		return nil, errors.Join(err, closeListener(opt.Listener))
	}
	n := &Node{opt: opt, log: opt.Logger.With("node", opt.Name)}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	if err := n.open(); err != nil {
		return nil, errors.Join(fmt.Errorf("open node %s: %w", opt.Name, err), n.Close())
	}
	return n, nil
}

func closeListener(ln net.Listener) error {
	if ln == nil {
		return nil
	}
	return ln.Close()
}

func (n *Node) open() error {
	if err := n.openPort(); err != nil {
		return err
	}

	o := &n.opt
	n.keepContacts()
	n.remote = store.NewRemoteReplicas(n.raft, n.peers)

	n.store = store.New(n.raft, n.folder, n.remote, store.Options{
		PackBytesMax: o.PackBytesMax,
		ReserveBytes: o.ReserveBytes,
		MemoryBytes:  o.MemoryBytes,
		Encryption:   o.Encryption,
		DiskPlace:    o.DiskPlace,
		DiskPlaces:   o.DiskPlaces,
		Unlisted:     o.Unlisted,
		Logger:       o.Logger,
		RebuildIndex: n.rebuildIndex,
		Writeback:    o.Writeback,
		Domain:       o.Lending.StoreDomain(n.raft),
		ColdAfter:    o.coldAfter,
	})

	report := status.NewReporter(n.raft, n.store, n.contacts, status.ReporterOptions{
		DataDir:      o.DataDir,
		ReserveBytes: o.ReserveBytes,
		OrphanAge:    o.orphanAge,
		KeepLastSet:  o.keepLastSet,
		Damages:      func() []*rpc.Damage { return n.services.scrubs.Damages() },
	}, n.log)

	m := members.New(n.ctx, n.raft, n.port, n.peers, members.Options{
		TLS:                  o.TLS,
		Join:                 o.Join,
		ReplicationFactor:    o.ReplicationFactor,
		MinimumDays:          o.MinimumDays,
		WasPrivate:           o.WasPrivate,
		LeafKey:              o.LeafKey,
		KeepLast:             o.KeepLast,
		KeepLastSet:          o.keepLastSet,
		VoterGoneAfter:       o.voterGoneAfter,
		AuthorityCertificate: o.AuthorityCertificate,
		Authority:            o.Authority,
		Renew:                o.Renew,
		Issued:               o.Issued,
		RestoredRoster:       restoredRoster(o.Revocations),
		SavedRoster:          n.folder.SavedRoster(),
		Report:               report.Local,
		Contacts:             n.contacts,
		Audit:                o.Audit,
		Now:                  o.Now,
		Clock:                o.clock,
		Logger:               n.log,
	})

	n.members = m
	objects := cloud.NewCollector(n.raft, m.Reports, o.fault, n.log)
	if o.Bucket.Enabled() {
		var err error
		if n.bucket, err = cloud.Open(o.Bucket, n.folder, n.peers, objects); err != nil {
			return err
		}
	}

	if err := n.store.Open(n.ctx, n.bucket, func() (store.Copies, error) { return o.copies(n) }, n.log); err != nil {
		return err
	}

	n.services = n.newServices()

	keeper := leader.New(n.raft, m.Membership, m.Reports, objects, &n.selections, n.log)
	err := n.raft.Start(consensus.Hooks{
		Observer:   store.NewApplyNotifier(o.Name, n.store.Deleter, n.store.Copies, n.log),
		Admit:      m.Admission.Stream,
		Empty:      n.store.Copies.Empty,
		InitLeader: m.Membership.InitCluster,
		Lead:       keeper.Run,
		Proposed:   o.proposed,
	})
	if err != nil {
		return err
	}

	n.serve(report, objects)
	n.wg.Go(m.Enrolment.Serve)
	n.wg.Go(m.Membership.JoinOrAnnounce)
	n.wg.Go(n.services.scrubs.RunSchedule)
	n.wg.Go(func() { report.WatchLost(n.ctx) })
	return nil
}

// openPort opens the data directory and the port. The node owns the listener from here on, even
// after a failure.
func (n *Node) openPort() (err error) {
	o, ln := &n.opt, n.opt.Listener
	if ln == nil {
		if ln, err = net.Listen("tcp", o.Listen); err != nil {
			return err
		}
	}

	self, err := port.OwnIdentity(o.TLS, o.Name)
	if err == nil {
		n.folder, err = consensus.OpenDataDir(o.DataDir, self, false, n.log)
	}
	if err != nil {
		return errors.Join(err, ln.Close())
	}

	n.port, n.peers = port.New(ln, o.TLS, self.Cluster, o.AuthorityCertificate, n.log), port.NewPeers(o.TLS)

	n.raft = consensus.New(n.ctx, n.folder, n.port, consensus.Options{
		Identity:     self,
		Address:      cmp.Or(o.Advertise, ln.Addr().String()),
		TLS:          o.TLS,
		Bootstrap:    o.Bootstrap,
		Join:         o.Join,
		SegmentBytes: store.SegmentBytes(o.ReserveBytes),
		Spare:        o.ReserveBytes > 0,
		Stall:        o.raftStall,
		Fault:        o.termFault,
		Logger:       n.log,
		Repaired:     n.repaired,
	})

	return nil
}

// repaired reports a repair at startup.
func (n *Node) repaired(text string) {
	n.log.Warn("repaired at startup", "what", text)
	if n.opt.Repaired != nil {
		n.opt.Repaired(text)
	}
}

// keepContacts loads the record of the gateways' last calls, and keeps saving it until the node
// closes.
func (n *Node) keepContacts() {
	path := n.folder.Path(contactsFile)
	n.contacts = contact.NewTracker(time.Now)
	if err := n.contacts.Load(path); err != nil {
		n.log.Warn("the times of the last contact with gateways are lost", "file", path, "err", err)
	}
	n.wg.Go(func() { n.contacts.SaveLoop(n.ctx, path, n.log) })
}

// contactsFile is where a node keeps its contact.Tracker.
const contactsFile = "gateways.json"

// Close stops the node. It ends running calls and transfers leadership if another node can take it.
// Everything that was acknowledged is on stable storage. It returns when all of the node's
// goroutines have ended.
func (n *Node) Close() error {
	var errs []error
	n.once.Do(func() { errs = n.close() })
	return errors.Join(errs...)
}

// ScrubOverdue says why the node's scheduled scrub has not finished within Options.ScrubEvery, or
// returns "".
func (n *Node) ScrubOverdue() string { return n.services.scrubs.Overdue() }

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// close shuts down in the reverse order of open: first the server, then Raft, then the parts that
// Raft drives.
func (n *Node) close() []error {
	n.cancel()
	if n.raft == nil {
		return nil
	}

	n.store.StopWaitingForSpace()
	if n.raft.Elected() && len(n.raft.Voters()) > 1 {
		n.members.Membership.TryTransferLeadership()
	}
	defer n.raft.DisconnectSoon()()

	n.stopServing()
	n.wg.Wait()
	return []error{n.raft.Close(), ignoreClosed(n.port.Close()), n.store.Close(), n.peers.Close(), n.folder.Close()}
}
