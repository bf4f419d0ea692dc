package restoremachine

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/seed/seedservice"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Protections is the part of the gateway that receives rounds.
type Protections interface {
	Identities() map[string]string
	Protection(machine string) (api.Protection, error)
	PauseProtection(ctx context.Context, machine string, in api.ProtectionPause) (api.Protection, error)
	NoteRestored(machine string, point ident.Seq, pin ident.UUID, only, assumed []string) error
	NeedsPin(pin ident.UUID) bool
	DamagedDisks(machine string) []string
	AllowDamage(machine string) (end func())
}

// VMs is the part of the gateway that runs the protectors of VMs.
type VMs interface {
	Source(machine string) (vm.Config, bool)
	ScratchFor(machine, libvirt string) string
	KnownDomain(machine string) string
	PlanTakeOver(g *rpc.GroupStatus, uri string) (vm.Config, error)
	TakeOver(ctx context.Context, g *rpc.GroupStatus, uri, domain string, report func(api.Progress)) error
	FetchServer(ctx context.Context, g *rpc.GroupStatus, acceptLoss bool, report func(api.Progress)) error
	ResumeServer(ctx context.Context, machine string, g *rpc.GroupStatus) error
	AwaitsRestore(machine string) bool
	BeginSave(machine string, lost []string, last api.MachineDefinition) (end func(), err error)
	NoteRestored(machine string) error
	NoteWritten(ctx context.Context, machine string, end uint64, disks map[string]vm.Written) error
	TrackStart(ctx context.Context, machine string) error
	CompareSoon(machine string) error
	WhyFullRead(ctx context.Context, machine string) string
}

// PointNames names recovery points.
type PointNames interface {
	NameSnapshot(ctx context.Context, group, point string, in api.SnapshotName) (api.Snapshot, error)
}

// Service implements admin.MachineRestorer.
type Service struct {
	Seeds *seedservice.Service // set before Start

	proc        *daemon.Process
	groups      *group.Set
	pins        *cluster.Pinner
	protections Protections
	vms         VMs
	names       PointNames

	unfinished index
	loaded     sync.Once // fills unfinished
	causes     sync.Map  // by UUID, why the worker's latest attempt has failed

	pinning   sync.Mutex // keeps a sweep from releasing a pin that is being added again
	requested sync.Map   // the IDs of the pins of running requests
	sweepDue  atomic.Bool

	mu      sync.Mutex        // a worker never takes it
	workers map[string]func() // stops the worker of a domain, by UUID; nil before Start and after the gateway has stopped
}

// New returns a service that refuses to restore until Start.
func New(p *daemon.Process, groups *group.Set, pins *cluster.Pinner, protections Protections, vms VMs, names PointNames) *Service {
	return &Service{
		proc:        p,
		groups:      groups,
		pins:        pins,
		protections: protections,
		vms:         vms,
		names:       names,
		unfinished:  index{byGroup: map[ident.GroupID][]string{}},
	}
}

// Start continues the recorded restores. The protectors of the VMs must have started.
func (s *Service) Start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.workers = map[string]func(){}
	s.proc.Closers.Add("restores of machines", s.close)
	s.loadIndex()
	s.sweepDue.Store(bool(s.proc.Config.Replication))
	s.proc.Closers.Every("pins of restores", 5*time.Second, s.sweepPins)
	for _, uuid := range s.recorded() {
		s.startWorkerLocked(uuid)
	}
}

func (s *Service) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, stop := range s.workers {
		stop()
	}
	s.workers = nil
	return nil
}

func (s *Service) startWorkerLocked(uuid string) {
	ctx, cancel := context.WithCancel(context.Background())
	var worker sync.WaitGroup
	worker.Go(func() { s.work(ctx, uuid) })
	s.workers[uuid] = func() {
		cancel()
		worker.Wait()
	}
}

// begin admits a request at the gate of g, and stops the worker of its domain. Its end starts
// another worker, which does whatever the record still requires.
func (s *Service) begin(ctx context.Context, g *group.Group, r record) (_ context.Context, end func(), err error) {
	uuid := r.Target.UUID
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.workers == nil {
		return nil, nil, apierr.ErrStopping
	}

	for _, other := range s.groups.Serving() { // a VM that was protected again under another name has two groups
		if op, running := other.Gate.Running(uuid, gate.RestoreMachine, gate.RestoreCopy); running {
			return nil, nil, op.Refusal(other.Name)
		}
	}

	ctx, leave, err := g.Gate.Begin(ctx, r.op())
	if err != nil {
		return nil, nil, err
	}

	if now, _ := s.groups.Find(g.Name); now != g {
		leave()
		return nil, nil, fmt.Errorf("%w: group %s has just been deleted or reopened", api.ErrConflict, g.Name)
	}

	if stop := s.workers[uuid]; stop != nil {
		stop()
	}

	return ctx, func() {
		defer leave()
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.workers != nil {
			s.startWorkerLocked(uuid)
		}
	}, nil
}
