package vmservice

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
)

// Protections is the part of the gateway that receives rounds.
type Protections interface {
	protect.LocalTarget
	CheckSettings(in api.ProtectionStart) error
	CompareSoon(machine string) error
	InheritTracking(machine string, since map[string]string, states map[string]leaf.State) error
	Rounds(machine string) map[string]string
	RoundsAt(machine string, end uint64) (map[string]string, error)
	EndedBeforeRestore(home *group.Home) bool
	InheritSuspect(ctx context.Context, machine string) error
	InheritStandby(machine string, in api.ProtectionStandby) error
	FollowDefaultStandby(machine string, in *api.ProtectionStandby) error
	Identities() map[string]string
	SetProtectionStandby(machine string, in api.ProtectionStandby) (api.Protection, error)
	Protection(machine string) (api.Protection, error)
	StartProtection(ctx context.Context, machine string, in api.ProtectionStart) (api.Protection, error)
}

// Gateway creates and deletes the groups of machines that change their gateway.
type Gateway interface {
	AdoptGroup(name string, from ident.GroupID, holder ident.UUID, settings group.Portable, similar group.Similar) error
	DecideGroup(ctx context.Context, name string, a api.GroupAct) (api.GroupDecision, error)
	DropGroup(ctx context.Context, name string, keep bool) error
}

// Service implements admin.VMProtector.
type Service struct {
	proc        *daemon.Process
	protections Protections
	groups      *group.Set
	gateway     Gateway

	mu         sync.Mutex            // serializes requests and scans; the protectors never take it
	protectors map[string]*protector // by machine; nil before Start and after Close
	host       hostRecord            // its maps are replaced, never modified
	hostDamage error                 // why host could not be read
	adoptions  map[string]*adoption  // by machine, like the next two
	failures   map[string]failure    // of the latest adoption
	guards     map[string]guard
	known      []*rpc.GroupStatus // the groups with machines, as of the cluster's latest answer; nil before the first
	problems   map[string]problem // by the VM's UUID

	pausedBlind map[string]bool // the UUIDs of the VMs that a site guard has paused without the cluster, in their present run

	homes    sync.Map // the cachedHome of each protected machine
	returned sync.Map // each returnedVM, by UUID
	scratch  scratchUse

	changed     chan struct{} // signalled when a scan is due
	unprotected atomic.Pointer[[]api.UnprotectedVM]
	stopScans   context.CancelFunc
	scanner     sync.WaitGroup
}

// protector is the goroutine that copies one VM.
type protector struct {
	record
	source *vm.Source
	cancel context.CancelFunc
	done   chan struct{}
	final  *finalRound // guarded by the mutex of the service
}

// New returns a service that refuses requests until Start.
func New(p *daemon.Process, protections Protections, groups *group.Set, gateway Gateway) *Service {
	return &Service{
		proc:        p,
		protections: protections,
		groups:      groups,
		gateway:     gateway,
		changed:     make(chan struct{}, 1),
		adoptions:   map[string]*adoption{},
		failures:    map[string]failure{},
		guards:      map[string]guard{},
		pausedBlind: map[string]bool{},
	}
}

// Start resumes the protection of all stored VMs. The gateway must have opened its groups.
func (s *Service) Start() error {
	entries, err := os.ReadDir(s.dir(""))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("listing the protected VMs: %w", err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.protectors = map[string]*protector{}
	s.proc.Closers.Add("VM protectors", s.close)

	for _, e := range entries {
		if g, err := load[guard](s, s.file(e.Name(), guardName)); err == nil { // a lost guard is created again
			s.guards[e.Name()] = g
		}

		if a, err := load[adoption](s, s.file(e.Name(), adoptionName)); err == nil { // after a loss, the VM is reported as unprotected
			s.adoptions[e.Name()] = &a
			continue
		}

		switch r, err := load[record](s, s.file(e.Name(), recordName)); {
		case err == nil:
			s.run(e.Name(), r)
		case !errors.Is(err, os.ErrNotExist):
			cause := fmt.Sprintf("VM %s is not copied, because its settings cannot be read: %v", e.Name(), err)
			s.proc.EventsOf(e.Name())("error", "protection.damaged", api.Step(cause+"; to protect it again, run", "weir protect vm NAME"))
		}
	}

	s.host, err = load[hostRecord](s, s.hostFile())
	if !errors.Is(err, os.ErrNotExist) {
		s.hostDamage = err
	}

	ctx, cancel := context.WithCancel(context.Background())
	s.stopScans = cancel
	s.scanner.Go(func() { s.watch(ctx) })
	s.scanner.Go(func() { s.follow(ctx) })
	return nil
}

func (s *Service) close() error {
	s.stopScans()
	s.scanner.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, p := range s.protectors {
		p.cancel()
	}

	for _, p := range s.protectors {
		<-p.done
	}

	s.protectors = nil
	return nil
}

// run starts the protector of a machine that has none. The caller holds mu.
func (s *Service) run(machine string, r record) { s.runSaving(machine, r, nil) }

// runSaving is like run, and passes save to sourceFor.
func (s *Service) runSaving(machine string, r record, save *saving) {
	ctx, cancel := context.WithCancel(context.Background())
	p := &protector{record: r, source: s.newSource(machine, r, save), cancel: cancel, done: make(chan struct{})}
	s.protectors[machine] = p

	go func() {
		defer s.scheduleScan()
		defer close(p.done)
		defer p.source.Close()

		var watcher sync.WaitGroup
		watcher.Go(func() { p.source.WatchStarts(ctx) })
		defer watcher.Wait()
		defer cancel()
		defer s.scratch.begin(p)()

		err := protect.Run(ctx, protect.Options{
			Machine: machine,
			Source:  s.sourceFor(ctx, p.source, machine, r, save),
			Target:  r.Names.Apply(s.protections),
			Logger:  s.proc.Log,
		})
		if !errors.Is(err, protect.ErrEnded) || s.outlivesProtector(machine) {
			return
		}
		if err := s.proc.Files.RemoveAll(s.dir(machine)); err != nil {
			s.proc.Log.Warn("cannot delete the settings of a VM that is no longer protected", "machine", machine, "err", err)
		}
	}()
}

// active returns the protector of a machine, or nil if it has none or that has ended. The caller
// holds mu.
func (s *Service) active(machine string) *protector {
	if p := s.protectors[machine]; p != nil {
		select {
		case <-p.done:
		default:
			return p
		}
	}
	return nil
}

// outlivesProtector reports whether the records of a machine are still needed, because it runs
// elsewhere and may return.
func (s *Service) outlivesProtector(machine string) bool {
	p, _ := s.protections.Protection(machine)
	_, err := s.file(machine, guardName).Read()
	return p.State == api.ProtectionPromoted || err == nil
}

// stopProtector ends and forgets the protector of a machine, if there is one. The caller holds mu.
func (s *Service) stopProtector(machine string) {
	if p := s.protectors[machine]; p != nil {
		p.cancel()
		<-p.done
		delete(s.protectors, machine)
	}
}
