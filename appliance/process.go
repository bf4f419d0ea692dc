package appliance

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/wallclock"
	"github.com/weirstor/weir/replicate/codec"
)

// process is what every part may know of the running role: its settings, its phase, and how operators are told. System owns it, and it
// calls no part. It guards the phase, which only moves on: starting, ok, stopping. What the start sets, here and in the parts, is read
// by calls from outside only after up has let them in.
type process struct {
	role     api.Role
	certName string // by which the cluster knows this gateway or node
	cfg      config.Config
	memory   memory
	log      *slog.Logger
	journal  *admin.Journal
	started  time.Time
	clock    *wallclock.Clock
	failed   chan error // a part has ended without which the role can not go on

	// Of the goroutine that starts and closes the role:
	closing closing
	sockets map[string][]net.Listener // of a service manager, by name, not used yet

	mu struct {
		sync.Mutex
		phase     string        // api.HealthStarting, HealthOK or HealthStopping
		opening   string        // what is being done while it starts; "": parts are opened
		progress  *api.Progress // of it; not changed once it is here
		addresses api.Addresses
	}
}

// newProcess returns the state of a role that is starting. It divides the configured memory among the components.
func newProcess(role api.Role, cfg config.Config, log *slog.Logger, clock *wallclock.Clock, journal *admin.Journal) (*process, error) {
	budget, err := divideMemory(role, cfg, codec.MachineBytes())
	if err != nil {
		return nil, err
	}
	p := &process{role: role, cfg: cfg, memory: budget, log: log, clock: clock, journal: journal, started: time.Now(), failed: make(chan error, 4)}
	p.mu.phase = api.HealthStarting
	return p, nil
}

// failures delivers the errors that were passed to Fail.
func (s *process) failures() <-chan error { return s.failed }

func (s *process) hasGateway() bool { return s.role != api.RoleProvider }

// up refuses calls while the parts are being started.
func (s *process) up() error {
	if s.phase() == api.HealthStarting {
		return fmt.Errorf("%w: the system is starting", api.ErrUnavailable)
	}
	return nil
}

var errStopping = fmt.Errorf("%w: weir is stopping", api.ErrUnavailable)

// listensAt has set note where a part listens.
func (s *process) listensAt(set func(*api.Addresses)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	set(&s.mu.addresses)
}

// Addresses returns where the system really listens.
func (s *process) Addresses() api.Addresses {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.addresses
}

func (s *process) phase() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.phase
}

func (s *process) setPhase(p string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.phase = p
}

// setOpening says what the start is at, and how far; nil when nobody can know.
func (s *process) setOpening(what string, p *api.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.opening, s.mu.progress = what, p
}

func (s *process) opening() (what string, p *api.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.mu.opening, "parts are being opened"), s.mu.progress
}

// event tells operators, in the journal and in the log.
func (s *process) event(level, kind, text string) {
	s.publish(api.Event{Level: level, Kind: kind, Text: text})
}

// eventsOf is event for what concerns one group.
func (s *process) eventsOf(group string) func(level, kind, text string) {
	return func(level, kind, text string) {
		s.publish(api.Event{Level: level, Kind: kind, Text: text, Group: group})
	}
}

func (s *process) publish(e api.Event) {
	s.journal.Publish(e)
	at := map[string]slog.Level{"info": slog.LevelInfo, "warning": slog.LevelWarn, "error": slog.LevelError}[e.Level]
	s.log.Log(context.Background(), at, e.Text, "event", e.Kind)
}

// fail ends the role: a part is gone without which it can not go on.
func (s *process) fail(err error) {
	select {
	case s.failed <- err:
	default:
	}
}
