package vms

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// Protections is the part of the gateway that receives rounds.
type Protections interface {
	protect.Target
	CheckSettings(in api.ProtectionStart) error
	Identities() map[string]string
	SetProtectionStandby(machine string, in api.ProtectionStandby) (api.Protection, error)
	Protection(machine string) (api.Protection, error)
	StartProtection(ctx context.Context, machine string, in api.ProtectionStart) (api.Protection, error)
}

// Service implements admin.VMProtector.
type Service struct {
	proc        *daemon.Process
	protections Protections

	mu         sync.Mutex            // serializes requests and scans; the protectors never take it
	protectors map[string]*protector // by machine; nil before Start and after Close
	host       hostRecord            // its maps are replaced, never modified
	hostDamage error                 // why host could not be read

	changed     chan struct{} // signalled when a scan is due
	unprotected atomic.Pointer[[]api.UnprotectedVM]
	stopScans   context.CancelFunc
	scanner     sync.WaitGroup
}

// protector is the goroutine that copies one VM.
type protector struct {
	record
	cancel context.CancelFunc
	done   chan struct{}
}

// New returns a service that refuses requests until Start.
func New(p *daemon.Process, protections Protections) *Service {
	return &Service{proc: p, protections: protections, changed: make(chan struct{}, 1)}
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
		switch r, err := load[record](s, s.file(e.Name())); {
		case err == nil:
			s.run(e.Name(), r)
		case !errors.Is(err, os.ErrNotExist):
			s.proc.EventsOf(e.Name())("error", "protection.damaged", fmt.Sprintf("VM %s is not copied, because its settings cannot be read: %v; to protect it again, run: weir protect vm NAME", e.Name(), err))
		}
	}
	s.host, err = load[hostRecord](s, s.hostFile())
	if !errors.Is(err, os.ErrNotExist) {
		s.hostDamage = err
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.stopScans = cancel
	s.scanner.Go(func() { s.watch(ctx) })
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
func (s *Service) run(machine string, r record) {
	ctx, cancel := context.WithCancel(context.Background())
	p := &protector{record: r, cancel: cancel, done: make(chan struct{})}
	s.protectors[machine] = p
	go func() {
		defer s.scheduleScan()
		defer close(p.done)
		defer cancel()
		source := vm.NewSource(machine, r.Config, s.proc.Files, s.dir(machine), s.proc.Log)
		_ = source.Tidy(ctx) // the first round repeats it and reports the error
		err := protect.Run(ctx, protect.Options{Machine: machine, Source: source, Target: s.protections, Logger: s.proc.Log})
		if !errors.Is(err, protect.ErrEnded) {
			return
		}
		if err := s.proc.Files.RemoveAll(s.dir(machine)); err != nil {
			s.proc.Log.Warn("cannot delete the settings of a VM that is no longer protected", "machine", machine, "reason", err)
		}
	}()
}

// active returns the protector of a machine, or nil if it has none or that has ended. The caller holds mu.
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
