package raftstore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/writeback"
	"github.com/weirstor/weir/replicate/blockref"
	"github.com/weirstor/weir/replicate/rpc"
)

// Defaults of Options.
const (
	DefaultReplicationFactor = 3
	DefaultKeepLast          = members.OldKeepLast // applies until all members support DefaultRule
)

// Options configure a Node. Name, DataDir, TLS and one of Listener and Listen are required.
type Options struct {
	Name    string // must be the name in the node's certificate
	DataDir string // created if absent; used by one Node at a time

	Listener  net.Listener // bare TCP; closed by the Node
	Listen    string       // HOST:PORT, used without Listener
	Advertise string       // HOST:PORT at which others reach this node; default: the listener's address

	// TLS is used as client and as server. Certificates holds the node's certificate with its
	// identity URI, ClientCAs and RootCAs hold the cluster's CA, and ServerName is the DNS name in
	// every node's certificate. The Node sets the protocols and requires client certificates,
	// without modifying this value.
	TLS *tls.Config

	// AuthorityCertificate is the cluster's CA certificate in DER form. It enables enrollment by
	// token. Authority signs certificates, and is set only on nodes that have the CA's key. Tokens
	// need at least one such node.
	AuthorityCertificate []byte
	Authority            members.Authority
	// Renew extends a certificate and returns it in DER form. Issued lists the certificates that
	// were issued manually on this machine. Both are nil on a node without the CA's key.
	Renew  func(*x509.Certificate) ([]byte, error)
	Issued func() []*x509.Certificate

	Audit port.Audit // records each change and who requested it; may be nil

	// Repaired receives a message for the operator when Open has repaired damaged files.
	// RebuildProgress receives the bytes of packs read so far, and their total, while Open rebuilds
	// a damaged index. Both may be nil.
	Repaired        func(text string)
	RebuildProgress func(done, of int64)

	Bootstrap bool     // create a new cluster if the data directory has none yet
	Join      []string // HOST:PORT of members, used to join and to find the cluster after all addresses have changed

	ReplicationFactor int    // for a cluster created here; default 3
	KeepLast          int    // unnamed points kept by new groups of a cluster created here; default: DefaultRule; -1: all
	MinimumDays       uint32 // minimum retention of a cluster created here; 0: none
	WasPrivate        bool   // no other computer could join until now, so MinimumDays also applies to an existing cluster
	PackBytesMax      int64  // limit of the wire packs kept here; 0: none
	ReserveBytes      int64  // free space at which new packs are refused (see package reserve); 0: no reserve at all

	// LeafKey is for tests, which must be repeatable. Unless it is zero, this node proposes it in
	// place of a random key if the cluster has none yet.
	LeafKey leaf.Key

	Revocations []byte // Node.Revocations from a restored backup; these certificates are refused from the start

	// Writeback paces the writes of packs and standby disks that share a disk with a gateway in the
	// same process. It may be nil.
	Writeback *writeback.Pacer

	MemoryBytes int64 // two thirds of this limit the caches, the index and the points being ingested; default 384 MiB

	ScrubEvery time.Duration // time from the end of a scrub to the next scheduled one; 0: never

	Lending DedupScope     // which groups deduplicate against which others; default: all
	Seeds   blockref.Seeds // the disk images that were carried to this node; may be nil

	Clones     Clones     // serves clones at this node; nil: it serves none
	PlanMover  PlanMover  // starts the machines of a recovery plan after a cutover; nil: this node runs no plans
	Queries    Queries    // reads the files of points for gateways; nil: this node reads none
	Encryption Encryption // of packs at rest; the zero value does not encrypt
	Bucket     Bucket     // where store packs are uploaded; the zero value keeps them on the nodes

	// DiskPlace returns an error if a path on this machine must not be a standby disk. It is called
	// before each open. isNew is set until the disk has been written to. nil allows all.
	DiskPlace func(path string, isNew bool) error
	// DiskPlaces are the locations that the node's administrator allows for standby disks.
	DiskPlaces disk.Allowlist
	// Unlisted limits the locations if the administrator has listed none. It may be nil.
	Unlisted *UnlistedPlaces

	Now    func() time.Time // the wall clock, for stored times; default time.Now
	Logger *slog.Logger     // default: discard

	copies func(*Node) (store.Copies, error) // opens the node's copy of groups; tests replace it
	fault  fault.Hook                        // called at each step of a commit; tests make it fail

	termFault func() error // called before Raft writes a term or a vote; tests make it fail

	clock func() time.Time // monotonic clock that measures how long members are unreachable; default time.Now

	keepLastSet bool // KeepLast was given

	orphanAge      time.Duration // see status.ReporterOptions
	voterGoneAfter time.Duration // default members.VoterGoneAfter
	coldAfter      time.Duration // default replica.DefaultColdAfter
	raftStall      time.Duration // default port.RaftStallMax
}

// UnlistedPlaces says where a node without a list of places writes disks.
type UnlistedPlaces = store.UnlistedPlaces

func (o *Options) complete() error {
	switch {
	case o.Name == "" || o.DataDir == "":
		return fmt.Errorf("%w: name is %q, data directory %q", port.ErrOptions, o.Name, o.DataDir)
	case o.Listener == nil && o.Listen == "":
		return fmt.Errorf("%w: nothing to listen on", port.ErrOptions)
	case o.Bootstrap && len(o.Join) > 0:
		return fmt.Errorf("%w: bootstrap a cluster or join one, not both", port.ErrOptions)
	case o.ReplicationFactor < 0 || o.ReplicationFactor > 15:
		return fmt.Errorf("%w: replication factor %d is not in 1..15", port.ErrOptions, o.ReplicationFactor)
	}

	if err := o.Lending.Check(); err != nil {
		return err
	}
	if o.ReplicationFactor == 0 {
		o.ReplicationFactor = DefaultReplicationFactor
	}

	o.keepLastSet = o.KeepLast != 0
	switch {
	case o.KeepLast == 0:
		o.KeepLast = DefaultKeepLast
	case o.KeepLast < 0:
		o.KeepLast = 0
	}

	if o.voterGoneAfter == 0 {
		o.voterGoneAfter = members.VoterGoneAfter
	}
	if o.raftStall == 0 {
		o.raftStall = port.RaftStallMax
	}

	o.Bucket.SetDefaults()
	if o.fault == nil {
		o.fault = fault.None
	}

	if o.copies == nil {
		o.copies = func(n *Node) (store.Copies, error) {
			return n.store.OpenCopies(n.ctx, store.RebuildHooks{Progress: n.opt.RebuildProgress, Done: n.repaired})
		}
	}

	if o.Audit == nil {
		o.Audit = noAudit{}
	}
	if o.clock == nil {
		o.clock = time.Now
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// proposed calls the fault hook after a commit has been proposed.
func (o *Options) proposed(k meta.Kind) error {
	if k == meta.KindCommit || k == meta.KindShiftedCommit || k == meta.KindDeltaCommit {
		return o.fault(fault.Proposed)
	}
	return nil
}

// DefaultRule returns the retention rule of new groups, unless Options.KeepLast says otherwise.
func DefaultRule() *rpc.RetentionRule {
	return convert.FromRetention(members.DefaultRule, meta.DefaultJournal)
}

type noAudit struct{}

func (noAudit) Begin(context.Context, port.Change) (func(error), error) { return func(error) {}, nil }

func (noAudit) Refused(port.Change, error) {}
