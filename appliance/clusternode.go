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
	*process
	raft *raftstore.Node // nil in role gateway
}

// newClusterNode returns a node that is not running until Start.
func newClusterNode(p *process) *clusterNode {
	return &clusterNode{process: p}
}

// packReserve is the space that packs leave free on a node's disk, so that what the cluster agrees on can still be
// written when they fill it: such a node refuses packs and stays a member.
const packReserve = 128 << 20

// start opens the provider node and waits until its cluster works; a node that joins is waited for in the
// background, since it may be started before the others.
func (s *clusterNode) start(ctx context.Context, l *certs.Loaded, clones raftstore.Clones, audited *audit.Log) error {
	places, err := s.cfg.Places()
	if err != nil {
		return err
	}
	opt := raftstore.Options{
		Name: l.Identity.Name, DataDir: filepath.Join(s.cfg.Data, "provider"),
		Listen: s.cfg.Listen, Advertise: advertised(s.cfg), TLS: l.TLS(),
		MemoryBytes: s.memory.node, ReserveBytes: packReserve, ScrubEvery: time.Duration(s.cfg.ScrubEvery),
		DiskPlace:  func(path string) error { return s.outsideData(config.Disk{Place: path}) },
		DiskPlaces: places,
		Encryption: encryption(s.cfg.Encryption),
		Lending:    raftstore.Lending(s.cfg.Lending),
		Bucket:     bucketOf(s.cfg.S3),
		Bootstrap:  s.cfg.Bootstrap, ReplicationFactor: s.cfg.Replicas, KeepLast: s.cfg.KeepLast,
		Clones: clones, Now: s.clock.Now, Logger: s.log.With("room", "provider"),
	}
	if s.cfg.Join != "" {
		opt.Join = []string{s.cfg.Join}
	}
	if s.role == api.RoleAll {
		if err := ownNodeOptions(&opt, s.cfg); err != nil {
			return err
		}
	}
	if err := s.enrollment(&opt, l); err != nil {
		return err
	}
	if err := s.rebuildWanted(ctx); err != nil {
		return err
	}
	log, err := newPortAudit(s.process, audited)
	if err != nil {
		return err
	}
	opt.Audit = log
	node, err := raftstore.Open(opt)
	if err != nil {
		return err
	}
	s.raft = node
	s.closing.add("provider", node.Close)
	s.listensAt(func(at *api.Addresses) { at.Provider = node.Address() })
	if s.role == api.RoleAll {
		return awaitOwnNode(ctx, s.process, node)
	}
	return nil
}
