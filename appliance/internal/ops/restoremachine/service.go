package restoremachine

import (
	"context"
	"fmt"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// Protections is the part of the gateway that receives rounds.
type Protections interface {
	Identities() map[string]string
	Protection(machine string) (api.Protection, error)
	PauseProtection(ctx context.Context, machine string, in api.ProtectionPause) (api.Protection, error)
}

// VMs is the part of the gateway that runs the protectors of VMs.
type VMs interface {
	Source(machine string) (vm.Config, bool)
	NoteRestored(machine string) error
}

// PointNames names recovery points.
type PointNames interface {
	NameSnapshot(ctx context.Context, group, point string, in api.SnapshotName) (api.Snapshot, error)
}

// Service implements admin.MachineRestorer.
type Service struct {
	proc        *daemon.Process
	groups      *group.Set
	pins        *cluster.Pinner
	protections Protections
	vms         VMs
	names       PointNames

	released sync.Map // the UUIDs of the domains whose record remains only for the next round

	mu      sync.Mutex        // a worker never takes it
	workers map[string]func() // stops the worker of a domain, by UUID; nil before Start and after the gateway has stopped
}

// New returns a service that refuses to restore until Start.
func New(p *daemon.Process, groups *group.Set, pins *cluster.Pinner, protections Protections, vms VMs, names PointNames) *Service {
	return &Service{proc: p, groups: groups, pins: pins, protections: protections, vms: vms, names: names}
}

// Start continues the recorded restores. The protectors of the VMs must have started.
func (s *Service) Start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.workers = map[string]func(){}
	s.proc.Closers.Add("restores of machines", s.close)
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

// begin admits a request at the gate of g, and stops the worker of its domain. Its end starts another worker, which does whatever the
// record still requires.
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
	op := gate.Op{Kind: gate.RestoreMachine, Subject: uuid, Target: r.Target.Name}
	if !r.inPlace() {
		op.Kind = gate.RestoreCopy
	}
	ctx, leave, err := g.Gate.Begin(ctx, op)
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

// Unfinished reports to the gate of g the restores whose VMs may be half-written.
func (s *Service) Unfinished(g *group.Group) (ops []gate.Op) {
	if g.Diverged.Get() != nil { // a read-only group cannot finish a restore, and a failback must be able to replace it
		return nil
	}
	for _, uuid := range s.recorded() {
		r, err := s.read(uuid) // the worker reports an error
		if _, released := s.released.Load(uuid); err != nil || released || r.ofServer() || r.Point.Group != g.Path.ID() {
			continue
		}
		op := gate.Op{Kind: gate.UnfinishedRestore, Subject: uuid, Target: r.Target.Name, Advice: r.advice("to finish the restore")}
		if !r.inPlace() {
			op.Kind = gate.UnfinishedCopy
		}
		ops = append(ops, op)
	}
	return ops
}
