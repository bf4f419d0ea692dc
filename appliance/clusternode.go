package appliance

import (
	"context"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/raftstore"
)

// clusterNode turns the settings into the node of the provider cluster that this process runs, and owns it.
type clusterNode struct {
	proc *process
	raft *raftstore.Node // nil in role gateway
}

// newClusterNode returns a node that is not running until Start.
func newClusterNode(p *process) *clusterNode {
	return &clusterNode{proc: p}
}

// packReserve is the space that packs leave free on a node's disk, so that what the cluster agrees on can still be
// written when they fill it: such a node refuses packs and stays a member.
const packReserve = 128 << 20

// start opens the provider node and waits until its cluster works; a node that joins is waited for in the
// background, since it may be started before the others.
func (s *clusterNode) start(ctx context.Context, l *certs.Loaded, clones raftstore.Clones, audited *audit.Log) error {
	places, err := s.proc.cfg.Places()
	if err != nil {
		return err
	}
	opt := raftstore.Options{
		Name: l.Identity.Name, DataDir: filepath.Join(s.proc.cfg.Data, "provider"),
		Listen: s.proc.cfg.Listen, Advertise: advertised(s.proc.cfg), TLS: l.TLS(),
		MemoryBytes: s.proc.memory.node, ReserveBytes: packReserve, ScrubEvery: time.Duration(s.proc.cfg.ScrubEvery),
		DiskPlace:  func(path string) error { return s.proc.outsideData(config.Disk{Place: path}) },
		DiskPlaces: places,
		Encryption: encryption(s.proc.cfg.Encryption),
		Lending:    raftstore.Lending(s.proc.cfg.Lending),
		Bucket:     bucketOf(s.proc.cfg.S3),
		Bootstrap:  s.proc.cfg.Bootstrap, ReplicationFactor: s.proc.cfg.Replicas, KeepLast: s.proc.cfg.KeepLast,
		Clones: clones, Now: s.proc.clock.Now, Logger: s.proc.log.With("room", "provider"),
	}
	if s.proc.cfg.Join != "" {
		opt.Join = []string{s.proc.cfg.Join}
	}
	if s.proc.role == api.RoleAll {
		if err := ownNodeOptions(&opt, s.proc.cfg); err != nil {
			return err
		}
	}
	if err := s.enrollment(&opt, l); err != nil {
		return err
	}
	if err := s.rebuildWanted(ctx); err != nil {
		return err
	}
	log, err := newPortAudit(s.proc, audited)
	if err != nil {
		return err
	}
	opt.Audit = log
	node, err := raftstore.Open(opt)
	if err != nil {
		return err
	}
	s.raft = node
	s.proc.closing.add("provider", node.Close)
	s.proc.listensAt(func(at *api.Addresses) { at.Provider = node.Address() })
	if s.proc.role == api.RoleAll {
		return awaitOwnNode(ctx, s.proc, node)
	}
	return nil
}
