package restoremachine

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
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

	mu      sync.Mutex
	tasks   map[string]*task // by the domain's UUID; nil before Start and after the gateway has stopped
	running sync.WaitGroup
}

// task has the exclusive right to restore a domain, and to change its record.
type task struct {
	worker bool // it is not a request, and so yields to one
	cancel context.CancelFunc
	done   chan struct{}
}

// New returns a service that refuses to restore until Start.
func New(p *daemon.Process, groups *group.Set, pins *cluster.Pinner, protections Protections, vms VMs, names PointNames) *Service {
	return &Service{proc: p, groups: groups, pins: pins, protections: protections, vms: vms, names: names}
}

// Start continues the recorded restores. The protectors of the VMs must have started.
func (s *Service) Start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tasks = map[string]*task{}
	s.proc.Closers.Add("restores of machines", s.close)
	names, _ := s.proc.Files.FS().List(s.dir()) // it exists only after a restore
	for i, name := range names {
		names[i], _, _ = strings.Cut(filepath.Base(name), ".")
	}
	slices.Sort(names)
	for _, uuid := range slices.Compact(names) {
		s.startWorkerLocked(uuid)
	}
}

func (s *Service) close() error {
	s.mu.Lock()
	for _, t := range s.tasks {
		t.cancel()
	}
	s.tasks = nil
	s.mu.Unlock()
	s.running.Wait()
	return nil
}

func (s *Service) startWorkerLocked(uuid string) {
	ctx, cancel := context.WithCancel(context.Background())
	t := &task{worker: true, cancel: cancel, done: make(chan struct{})}
	s.tasks[uuid] = t
	s.running.Go(func() {
		defer close(t.done)
		defer cancel()
		s.work(ctx, uuid)
	})
}

// begin gives a request the task for a domain. Its end passes the task on to a worker, which does whatever the record still requires.
func (s *Service) begin(ctx context.Context, r record) (_ context.Context, end func(), err error) {
	uuid := r.Target.UUID
	s.mu.Lock()
	defer s.mu.Unlock()
	switch t := s.tasks[uuid]; {
	case s.tasks == nil:
		return nil, nil, apierr.ErrStopping
	case t != nil && !t.worker:
		return nil, nil, api.Advise(fmt.Errorf("%w: VM %s is being restored", api.ErrConflict, r.Target.Name), "wait for that restore, or interrupt its command or job")
	case t != nil: // a worker never takes mu
		t.cancel()
		<-t.done
	}
	ctx, cancel := context.WithCancel(ctx)
	s.tasks[uuid] = &task{cancel: cancel}
	s.running.Add(1)
	return ctx, func() {
		defer s.running.Done()
		cancel()
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.tasks != nil {
			s.startWorkerLocked(uuid)
		}
	}, nil
}
