package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/seed"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/raftstore/writeback"
	"github.com/weirstor/weir/target/backoff"
)

// Node owns the provider node that this process runs.
type Node struct {
	proc *daemon.Process
	Raft *raftstore.Node // nil in role gateway

	PlanMover   raftstore.PlanMover // set before Start
	Queries     raftstore.Queries   // set before Start
	Revocations []byte              // set before Start
	MinimumDays uint32              // set before Start; 0: that of the configuration
	Seeds       *seed.Set           // set before Start
}

// New returns a node that is not running until Start.
func New(p *daemon.Process) *Node {
	return &Node{proc: p}
}

// Start opens the provider node. In role all it also waits until a single-node cluster works. A
// joining node connects in the background, because it may be started before the others.
func (s *Node) Start(ctx context.Context, l *certs.Loaded, clones raftstore.Clones, audited *audit.Log) error {
	places, err := s.proc.Config.DiskAllowlist()
	if err != nil {
		return err
	}

	leafKey, err := leafKeyForTests(s.proc.Log)
	if err != nil {
		return err
	}

	address, err := s.address(ctx)
	if err != nil {
		return err
	}

	opt := raftstore.Options{
		Name:         l.Identity.Name,
		DataDir:      filepath.Join(s.proc.Config.Data, "provider"),
		Listen:       s.proc.Config.Listen,
		Advertise:    address,
		TLS:          l.TLS(),
		MemoryBytes:  s.proc.Memory.Node,
		ReserveBytes: s.proc.PackReserve(),
		ScrubEvery:   time.Duration(s.proc.Config.ScrubEvery),
		DiskPlace: func(path string, isNew bool) error {
			if err := cmp.Or(s.proc.CheckOutsideData(config.Disk{Place: path}), s.Seeds.CheckNotSeed(path)); err != nil || !isNew {
				return err
			}
			return s.proc.CheckNoVolume(path)
		},
		DiskPlaces:        places,
		Revocations:       s.Revocations,
		Encryption:        encryption(s.proc.Config.Encryption),
		Lending:           raftstore.DedupScope(s.proc.Config.Lending),
		Seeds:             s.Seeds,
		Bucket:            bucketOf(s.proc.Config.S3),
		Bootstrap:         s.proc.Config.Bootstrap,
		ReplicationFactor: s.proc.Config.Replicas,
		KeepLast:          s.proc.Config.KeepLast,
		MinimumDays:       cmp.Or(s.MinimumDays, uint32(s.proc.Config.MinimumDays)),
		LeafKey:           leafKey,
		Clones:            clones,
		PlanMover:         s.PlanMover,
		Queries:           s.Queries,
		Now:               s.proc.Clock.Now,
		Logger:            s.proc.Log.With("component", "provider"),
	}

	opt.Bucket.Undecided = s.proc.Config.Encryption.Undecided()

	if s.proc.Config.DiskPlaces == nil {
		data, err := filepath.Abs(s.proc.Config.Data)
		if err != nil {
			return err
		}
		besideData := filepath.Join(filepath.Dir(data), "standby") // where an appliance has it
		opt.Unlisted = &raftstore.UnlistedPlaces{Directories: []string{besideData, config.DefaultStandby}}
		if s.proc.Role == api.RoleAll {
			opt.Unlisted.OwnGateway = s.proc.CertName
		}
	}

	if s.proc.Config.Join != "" {
		opt.Join = []string{s.proc.Config.Join}
	}

	if s.proc.Role == api.RoleAll {
		if opt.Writeback, err = writeback.NewPacer(s.proc.Config.Data, s.proc.Disk.FlushingNow); err != nil {
			return err
		}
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
	opt.Repaired = func(text string) { s.proc.Event("warning", "provider.repaired", text) }

	opt.RebuildProgress = func(done, of int64) {
		s.proc.SetStartProgress("rebuilding the damaged snapshot index", &api.Progress{
			What:  "reading store packs",
			Done:  done,
			Total: of,
			Unit:  "bytes",
		})
	}

	node, err := raftstore.Open(opt)
	s.proc.SetStartProgress("", nil)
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

// Advertised returns the address that a node announces to others, or "" for its listen address. It
// is never a wildcard.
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

// bucketOf converts the S3 settings to node options.
func bucketOf(s config.S3) raftstore.Bucket {
	if s.URL == "" {
		return raftstore.Bucket{}
	}

	cache := int64(s.Cache)
	if cache == 0 {
		cache = -1 // raftstore uses -1 for no cache
	}

	return raftstore.Bucket{
		Address:      s.URL,
		Region:       s.Region,
		Credentials:  s.Credentials,
		CAFile:       s.CAFile,
		CacheBytes:   cache,
		Role:         s.Role,
		RoleEndpoint: s.RoleEndpoint,
		LiftAfter:    time.Duration(s.LiftAfter),
		LocalMax:     int64(s.LocalMax),
	}
}

// privateListen is the listen address of a node that only its own gateway calls.
const privateListen = "127.0.0.1:0"

// ownNodeOptions adjusts opt for the provider node inside weir up. Without a listen address, only
// the local gateway can reach the node.
func ownNodeOptions(opt *raftstore.Options, cfg config.Config) error {
	members, _ := certs.Members(cfg.Data) // none are stored unless the node has listened before

	// Once other nodes have joined, a node that has lost its directory must not bootstrap a second
	// cluster.
	if opt.Bootstrap = len(members) <= 1; !opt.Bootstrap {
		opt.Join = members
	}

	opt.WasPrivate = len(members) == 0
	if cfg.Listens() {
		return nil
	}

	if !opt.Bootstrap {
		return api.WithAdvice(fmt.Errorf("%w: the provider in this directory is one node of a cluster (%s), and the others have to reach it", api.ErrInvalid,
			strings.Join(members, ", ")),
			api.Step("give --listen HOST:PORT as before; if node "+daemon.LocalNode+" was removed, start a gateway on this directory", "weir gateway --data DIR"))
	}

	opt.Listen, opt.Advertise, opt.ReplicationFactor = privateListen, "", 1
	opt.MinimumDays = 0 // it guards a node against gateways on other computers, and none can join
	return nil
}

// DropUnusableListen lets an existing single-node weir up start even if its listen address is
// unusable: no other node needs the address yet, and hosts need their volumes. The configuration
// may date from a version in which listen had no effect.
func DropUnusableListen(s *daemon.Process) {
	members, err := certs.Members(s.Config.Data)
	used, _ := daemon.Exists(filepath.Join(s.Config.Data, "provider"))
	if s.Role != api.RoleAll || !s.Config.Listens() || !used || err != nil || len(members) > 1 {
		return
	}
	if err := tryListen(s.Config); err != nil {
		s.Event("warning", "listen.failed", fmt.Sprintf("no other node can join: %v; correct or remove listen, and restart", err))
		s.Config.Listen = privateListen
	}
}

// RepairOwnCertificates restores a damaged CA certificate of weir up, and makes its certificates
// valid if they were created under a wrong clock. It changes no dates once other nodes have joined,
// because all nodes must have the same CA certificate.
func RepairOwnCertificates(s *daemon.Process) error {
	members, err := certs.Members(s.Config.Data)
	own, now := daemon.OwnDirs(daemon.CertsDir(s.Config)), s.Clock.Now()
	if s.Role != api.RoleAll {
		return nil
	}

	if path, err := own.RepairAuthority(); err != nil {
		return fmt.Errorf("repairing %s: %w", path, err)
	} else if path != "" {
		s.Event("warning", "gateway.repaired", path+" was missing or damaged, and is repaired from a copy. Nothing is lost. Check the disk")
	}

	if err != nil || len(members) > 1 || !own.Misdated(now) {
		return nil
	}
	if err := own.Redate(now); err != nil {
		return fmt.Errorf("own certificates: %w", err)
	}

	s.Event("warning", "certificate.redated", "the certificates of this computer were not valid at the present time, and were signed again with the "+
		"same keys; check the clock, and replace any unused join token")
	return nil
}

func tryListen(cfg config.Config) error {
	if slices.Contains([]string{cfg.Admin, cfg.NBD, cfg.ISCSI}, cfg.Listen) {
		return fmt.Errorf("listen %s is also the address of admin, nbd or iscsi", cfg.Listen)
	}
	l, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return err
	}
	return l.Close()
}

// ownNodeTimeout is how long hosts wait for the node inside weir up. On a full disk the node may
// not become leader until hosts free some space.
const ownNodeTimeout = 20 * time.Second

// ownNode is the provider node inside weir up.
type ownNode interface {
	IsOnlyMember() bool
	WaitReady(context.Context) error
	ApplyReplicationFactor(context.Context) error
}

// awaitOwnNode waits until the node inside weir up works, unless it has peers: hosts need their
// volumes even if those are down. The replication factor is applied in the background, because even
// reading it requires the node to write and replay its Raft log.
func awaitOwnNode(ctx context.Context, s *daemon.Process, node ownNode) error {
	if !node.IsOnlyMember() {
		return nil
	}

	patience, stop := context.WithTimeout(ctx, ownNodeTimeout)
	defer stop()

	if err := node.WaitReady(patience); errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		s.Event("warning", "provider.waiting", "the provider in this process does not work yet, and hosts are served without it; "+
			"if the disk of the data directory is full, free some space there")
	} else if err != nil {
		return err
	}

	s.Closers.Run("replication factor", func(ctx context.Context) { applyReplicas(ctx, s, node) })
	return nil
}

// applyReplicas retries until the node has the configured replication factor, and warns once.
func applyReplicas(ctx context.Context, s *daemon.Process, node ownNode) {
	for first := true; node.IsOnlyMember(); first = false {
		err := node.ApplyReplicationFactor(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		if first {
			s.Event("warning", "replicas.waiting", fmt.Sprintf("the setting replicas could not be applied; it is tried again until other nodes join: %v", err))
		}
		if backoff.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}
