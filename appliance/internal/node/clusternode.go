package node

import (
	"cmp"
	"context"
	"net"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/raftstore"
)

// Node turns the settings into the node of the provider cluster that this process runs, and owns it.
type Node struct {
	proc *daemon.Process
	Raft *raftstore.Node // nil in role gateway
}

// New returns a node that is not running until Start.
func New(p *daemon.Process) *Node {
	return &Node{proc: p}
}

// Start opens the provider node and waits until its cluster works; a node that joins is waited for in the
// background, since it may be started before the others.
func (s *Node) Start(ctx context.Context, l *certs.Loaded, clones raftstore.Clones, audited *audit.Log) error {
	places, err := s.proc.Config.Places()
	if err != nil {
		return err
	}
	opt := raftstore.Options{
		Name: l.Identity.Name, DataDir: filepath.Join(s.proc.Config.Data, "provider"),
		Listen: s.proc.Config.Listen, Advertise: Advertised(s.proc.Config), TLS: l.TLS(),
		MemoryBytes: s.proc.Memory.Node, ReserveBytes: daemon.PackReserve, ScrubEvery: time.Duration(s.proc.Config.ScrubEvery),
		DiskPlace:  func(path string) error { return s.proc.CheckOutsideData(config.Disk{Place: path}) },
		DiskPlaces: places,
		Encryption: encryption(s.proc.Config.Encryption),
		Lending:    raftstore.Lending(s.proc.Config.Lending),
		Bucket:     bucketOf(s.proc.Config.S3),
		Bootstrap:  s.proc.Config.Bootstrap, ReplicationFactor: s.proc.Config.Replicas, KeepLast: s.proc.Config.KeepLast,
		Clones: clones, Now: s.proc.Clock.Now, Logger: s.proc.Log.With("room", "provider"),
	}
	if s.proc.Config.Join != "" {
		opt.Join = []string{s.proc.Config.Join}
	}
	if s.proc.Role == api.RoleAll {
		if err := ownNodeOptions(&opt, s.proc.Config); err != nil {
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
	s.Raft = node
	s.proc.Closers.Add("provider", node.Close)
	s.proc.SetAddresses(func(at *api.Addresses) { at.Provider = node.Address() })
	if s.proc.Role == api.RoleAll {
		return awaitOwnNode(ctx, s.proc, node)
	}
	return nil
}

// Advertised is the address that a node tells others; "" for the one that it listens at. It is never a wildcard.
func Advertised(cfg config.Config) string {
	told := cmp.Or(cfg.Advertise, cfg.Listen)
	if !config.Wildcard(told) {
		return cfg.Advertise
	}
	_, port, _ := net.SplitHostPort(told)
	return net.JoinHostPort(machineAddress(), port)
}

// machineAddress is the first IPv4 address of this machine that others may reach.
func machineAddress() string {
	all, _ := net.InterfaceAddrs()
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && n.IP.To4() != nil {
			return n.IP.String()
		}
	}
	return "127.0.0.1"
}
