package daemon

import (
	"cmp"
	"context"
	"errors"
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

// Process is what every part may know of the running role: its settings, its phase, and how operators are told. System owns it, and it
// calls no part. It guards the phase, which only moves on: starting, ok, stopping. What the start sets, here and in the parts, is read
// by calls from outside only after up has let them in.
type Process struct {
	Role     api.Role
	CertName string // by which the cluster knows this gateway or node
	Config   config.Config
	Memory   Memory
	Log      *slog.Logger
	Journal  *admin.Journal
	Started  time.Time
	Clock    *wallclock.Clock
	failed   chan error // a part has ended without which the role can not go on

	// Of the goroutine that starts and closes the role:
	Closers Closers
	sockets map[string][]net.Listener // of a service manager, by name, not used yet

	mu struct {
		sync.Mutex
		phase     string        // api.HealthStarting, HealthOK or HealthStopping
		opening   string        // what is being done while it starts; "": parts are opened
		progress  *api.Progress // of it; not changed once it is here
		addresses api.Addresses
	}
}

// NewProcess returns the state of a role that is starting. It divides the configured memory among the components.
func NewProcess(role api.Role, cfg config.Config, log *slog.Logger, clock *wallclock.Clock, journal *admin.Journal) (*Process, error) {
	budget, err := divideMemory(role, cfg, codec.MachineBytes())
	if err != nil {
		return nil, err
	}
	p := &Process{Role: role, Config: cfg, Memory: budget, Log: log, Clock: clock, Journal: journal, Started: time.Now(), failed: make(chan error, 4)}
	p.mu.phase = api.HealthStarting
	return p, nil
}

// Failures delivers the errors that were passed to Fail.
func (s *Process) Failures() <-chan error { return s.failed }

func (s *Process) HasGateway() bool { return s.Role != api.RoleProvider }

// CheckStarted refuses calls while the parts are being started.
func (s *Process) CheckStarted() error {
	if s.Phase() == api.HealthStarting {
		return fmt.Errorf("%w: the system is starting", api.ErrUnavailable)
	}
	return nil
}

// SetAddresses has set note where a part listens.
func (s *Process) SetAddresses(set func(*api.Addresses)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	set(&s.mu.addresses)
}

// Addresses returns where the system really listens.
func (s *Process) Addresses() api.Addresses {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.addresses
}

func (s *Process) Phase() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.phase
}

func (s *Process) SetPhase(p string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.phase = p
}

// SetStartProgress says what the start is at, and how far; nil when nobody can know.
func (s *Process) SetStartProgress(what string, p *api.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.opening, s.mu.progress = what, p
}

func (s *Process) StartProgress() (what string, p *api.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.mu.opening, "parts are being opened"), s.mu.progress
}

// Event tells operators, in the journal and in the log.
func (s *Process) Event(level, kind, text string) {
	s.Publish(api.Event{Level: level, Kind: kind, Text: text})
}

// EventsOf is event for what concerns one group.
func (s *Process) EventsOf(group string) func(level, kind, text string) {
	return func(level, kind, text string) {
		s.Publish(api.Event{Level: level, Kind: kind, Text: text, Group: group})
	}
}

func (s *Process) Publish(e api.Event) {
	s.Journal.Publish(e)
	at := map[string]slog.Level{"info": slog.LevelInfo, "warning": slog.LevelWarn, "error": slog.LevelError}[e.Level]
	s.Log.Log(context.Background(), at, e.Text, "event", e.Kind)
}

// Fail ends the role: a part is gone without which it can not go on.
func (s *Process) Fail(err error) {
	select {
	case s.failed <- err:
	default:
	}
}

const StartPoll = 20 * time.Millisecond

// parallelMax is how many groups are opened or closed at a time: that is mostly waiting for the disk.
const parallelMax = 16

func InParallel(n int, f func(i int)) {
	var running sync.WaitGroup
	turns := make(chan struct{}, parallelMax)
	for i := range n {
		turns <- struct{}{}
		running.Go(func() {
			f(i)
			<-turns
		})
	}
	running.Wait()
}

// ErrRestart ends a role that is to be started anew at the same addresses.
var ErrRestart = errors.New("the role starts anew")

// DisplayName is the name for people. That of weir up may differ from the one in its certificate, by which the cluster knows it.
func (s *Process) DisplayName() string { return cmp.Or(s.Config.Name, s.CertName) }

const ProgressInterval = time.Second / 4 // between two reports of the same progress

// Closers ends parts in the reverse order of their start. It belongs to one goroutine.
type Closers struct {
	closers []closer
}

type closer struct {
	name string
	end  func() error
}

// Add says how to end what has just been started.
func (c *Closers) Add(name string, end func() error) {
	c.closers = append(c.closers, closer{name, end})
}

// Close ends everything and returns all errors, each with the name of its part.
func (c *Closers) Close() error {
	var errs []error
	for i := len(c.closers) - 1; i >= 0; i-- {
		if err := c.closers[i].end(); err != nil {
			errs = append(errs, fmt.Errorf("closing %s: %w", c.closers[i].name, err))
		}
	}
	c.closers = nil
	return errors.Join(errs...)
}

// Run runs f in a goroutine, which close cancels and joins.
func (c *Closers) Run(name string, f func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	c.Add(name, func() error {
		cancel()
		running.Wait()
		return nil
	})
}

// Every is run for what is done again and again.
func (c *Closers) Every(name string, interval time.Duration, f func(context.Context)) {
	c.Run(name, func(ctx context.Context) {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				f(ctx)
			}
		}
	})
}
