package raftstore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
)

// Defaults of Options.
const (
	DefaultReplicationFactor = 3
	DefaultKeepLast          = members.OldKeepLast // until all members know DefaultRule
)

// Options configure a Node. Name, DataDir, TLS and one of Listener and Listen are required.
type Options struct {
	Name    string // must be the name in the node's certificate
	DataDir string // made if absent; one Node at a time

	Listener  net.Listener // bare TCP; closed by the Node
	Listen    string       // HOST:PORT, used without Listener
	Advertise string       // HOST:PORT at which others reach this node; default: the listener's address

	// TLS is for both ends: Certificates has the node's own with its identity URI, ClientCAs and RootCAs the cluster's
	// CA, ServerName the DNS name that every node's certificate carries. The Node sets the protocols and demands client
	// certificates. It is not changed.
	TLS *tls.Config

	// AuthorityCertificate is the certificate of the cluster's authority, DER: with it newcomers are let in by token.
	// Authority is the authority itself, where its key is; some node must have it for tokens to be of use.
	AuthorityCertificate []byte
	Authority            members.Authority
	// Renew gives a certificate a later end, DER; Issued lists those that were issued by hand on this machine. Both are nil where
	// the authority's key is not.
	Renew  func(*x509.Certificate) ([]byte, error)
	Issued func() []*x509.Certificate

	Audit port.Audit // is told of each change and who asked for it; nil: nobody is

	Bootstrap bool     // found a new cluster if the folder has none yet
	Join      []string // HOST:PORT of members: to join, if the folder has no membership yet, else to find when all have moved

	ReplicationFactor int   // of a cluster founded here; default 3
	KeepLast          int   // unnamed points that new groups of a cluster founded here keep; default: by DefaultRule; -1: all
	PackBytesMax      int64 // limit of the wire packs kept here; 0: none
	ReserveBytes      int64 // space of the file system that packs leave free, at most an eighth of it; 0: none, and nothing is kept back

	MemoryBytes int64 // of which two thirds bound the caches, the index and points that are being taken in; default 384 MiB

	ScrubEvery time.Duration // how long after a scrub the node begins one by itself; 0: never

	Lending Lending // which groups borrow content of which others; default: all

	Clones     Clones     // serves clones at this node; nil: it serves none
	Encryption Encryption // of packs at rest; the zero value leaves them in the clear
	Bucket     Bucket     // where store packs end up; the zero value leaves them on the nodes

	// DiskPlace says why a path of this machine can not be a disk that follows, each time before it is opened; nil: all can.
	DiskPlace func(path string) error
	// DiskPlaces are the places that the node's owner has given for disks.
	DiskPlaces disk.Places

	Now    func() time.Time // the wall clock, for times that are written down; default time.Now
	Logger *slog.Logger     // default: discard

	copies func(*Node) (store.Copies, error) // opens the node's copy of groups; tests replace it
	fault  fault.Hook                        // called at each step of a commit; tests make it fail

	termFault func() error // called before Raft writes a term or a vote; tests make it fail

	clock func() time.Time // monotonic, for the silence of members; default time.Now

	keepLastSet bool // KeepLast was given

	orphanAge      time.Duration // default strayAge
	voterGoneAfter time.Duration // default voterGoneAfter
	raftStall      time.Duration // default port.RaftStallMax
}

func (o *Options) complete() error {
	switch {
	case o.Name == "" || o.DataDir == "":
		return fmt.Errorf("%w: name is %q, data folder %q", port.ErrOptions, o.Name, o.DataDir)
	case o.Listener == nil && o.Listen == "":
		return fmt.Errorf("%w: nothing to listen on", port.ErrOptions)
	case o.Bootstrap && len(o.Join) > 0:
		return fmt.Errorf("%w: found a cluster or join one, not both", port.ErrOptions)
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
		o.copies = func(n *Node) (store.Copies, error) { return n.store.OpenCopies() }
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

// proposed is the fault at stepProposed.
func (o *Options) proposed(k meta.Kind) error {
	if k == meta.KindCommit || k == meta.KindShiftedCommit || k == meta.KindDeltaCommit {
		return o.fault(fault.Proposed)
	}
	return nil
}

// DefaultRule returns the retention rule of new groups, unless Options.KeepLast says otherwise.
func DefaultRule() *rpc.RetentionRule { return convert.FromRetention(members.DefaultRule) }

type noAudit struct{}

func (noAudit) Begin(context.Context, port.Change) (func(error), error) { return func(error) {}, nil }

func (noAudit) Refused(port.Change, error) {}
