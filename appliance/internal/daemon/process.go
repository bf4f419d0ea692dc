package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon/wallclock"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Process holds what every component may know about the running role: its configuration, its phase,
// and the event log. The phase only advances: starting, ok, stopping. Fields that are set
// during the start, here and in other components, may be read by API calls only after CheckStarted
// has succeeded.
type Process struct {
	Role     api.Role
	CertName string // the name by which the cluster knows this gateway or node
	Config   config.Config
	Files    durable.Files  // makes all changes in the data directory, except to the files that IsLocal names
	Spare    *durable.Spare // for small writes that cannot go through Files
	Memory   Memory
	Disk     *fair.Disk // shares the I/O time of the data directory's disk
	Log      *slog.Logger
	EventLog *admin.EventLog
	Started  time.Time
	Clock    *wallclock.Clock
	// Ballot returns the ballot that this gateway holds as the primary of a pair, or zero. It may
	// be nil. Set it before any group opens.
	Ballot  func() vote.Ballot
	failed  chan error // receives the error of an essential component that has ended
	pairing pairing

	// Set before the start, for a gateway that belongs or may come to belong to a pair:
	Secondary      error           // on the secondary: the answer to the calls that only the primary serves; otherwise nil
	ServiceAddress netip.Addr      // as of the start; may be zero
	BeforeReply    func()          // holds back replies to hosts while the partner may have taken over; may be nil
	MayReplicate   <-chan struct{} // closed once the role can no longer be handed back to the partner; may be nil

	// Used only by the goroutine that starts and closes the role:
	Closers Closers
	sockets map[string][]net.Listener // unclaimed sockets from the service manager, by name

	mu struct {
		sync.Mutex
		phase     string        // api.HealthStarting, HealthOK or HealthStopping
		opening   string        // the current step of the start; "" for the default text
		progress  *api.Progress // progress of that step; replaced, never modified
		addresses api.Addresses
	}
}

// NewProcess returns the state of a role that is starting. It divides the configured memory among
// the components.
func NewProcess(role api.Role, cfg config.Config, log *slog.Logger, clock *wallclock.Clock, eventLog *admin.EventLog) (*Process, error) {
	budget, err := divideMemory(role, cfg, codec.MachineBytes())
	if err != nil {
		return nil, err
	}

	p := &Process{
		Role:     role,
		Config:   cfg,
		Memory:   budget,
		Disk:     fair.NewDisk(),
		Log:      log,
		Clock:    clock,
		EventLog: eventLog,
		Started:  time.Now(),
		failed:   make(chan error, 4),
	}

	p.mu.phase = api.HealthStarting
	return p, nil
}

// Failures delivers the errors that were passed to Fail.
func (s *Process) Failures() <-chan error { return s.failed }

// HeldBallot returns Ballot in the form that a request for a session carries. It is nil for a
// single gateway.
func (s *Process) HeldBallot() *rpc.Ballot {
	if s.Ballot == nil {
		return nil
	}
	b := s.Ballot()
	return rpc.FromBallot(b.Generation, b.Copy)
}

// HasGateway reports whether the role serves volumes.
func (s *Process) HasGateway() bool { return s.Role != api.RoleProvider }

// CheckStarted returns api.ErrUnavailable while the system is starting, and on the secondary of a
// pair.
func (s *Process) CheckStarted() error {
	if s.Secondary != nil {
		return s.Secondary
	}
	if s.Phase() == api.HealthStarting {
		return fmt.Errorf("%w: the system is starting", api.ErrUnavailable)
	}
	return nil
}

// SetAddresses calls set to record the addresses at which a component listens.
func (s *Process) SetAddresses(set func(*api.Addresses)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	set(&s.mu.addresses)
}

// Addresses returns the addresses at which the system listens.
func (s *Process) Addresses() api.Addresses {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.addresses
}

// Phase returns api.HealthStarting, api.HealthOK or api.HealthStopping.
func (s *Process) Phase() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.phase
}

// SetPhase advances the phase.
func (s *Process) SetPhase(p string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.phase = p
}

// SetStartProgress records the current step of the start. p is nil if its progress is unknown.
func (s *Process) SetStartProgress(what string, p *api.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.opening, s.mu.progress = what, p
}

// StartProgress returns the current step of the start, and its progress or nil.
func (s *Process) StartProgress() (what string, p *api.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.mu.opening, "parts are being opened"), s.mu.progress
}

// Event publishes an event in the event log and the process's log.
func (s *Process) Event(level, kind, text string) {
	s.Publish(api.Event{Level: level, Kind: kind, Text: text})
}

// EventsOf returns a function like Event for events about one group.
func (s *Process) EventsOf(group string) func(level, kind, text string) {
	return func(level, kind, text string) {
		s.Publish(api.Event{Level: level, Kind: kind, Text: text, Group: group})
	}
}

// Publish writes an event to the event log and the process's log.
func (s *Process) Publish(e api.Event) { Publish(s.EventLog, s.Log, e) }

// Publish writes an event to an event log and a logger.
func Publish(eventLog *admin.EventLog, log *slog.Logger, e api.Event) {
	eventLog.Publish(e)
	at := map[string]slog.Level{"info": slog.LevelInfo, "warning": slog.LevelWarn, "error": slog.LevelError}[e.Level]
	log.Log(context.Background(), at, shell.OneLine(e.Text), "event", e.Kind)
}

// Fail shuts the role down because an essential component has ended.
func (s *Process) Fail(err error) {
	select {
	case s.failed <- err:
	default:
	}
}

// StartPoll is the interval between checks of whether the start has finished.
const StartPoll = 20 * time.Millisecond

// parallelMax is how many calls InParallel runs at a time. Its users, such as opening groups,
// mostly wait for the disk.
const parallelMax = 16

// InParallel calls f for 0 to n-1, a limited number at a time, and waits for all calls.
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

// Together makes independent calls at the same time, so that they share their round trips. It waits
// for all of them, and returns the error of the first one in the list that has failed.
func Together(calls ...func() error) error {
	errs := make([]error, len(calls))
	InParallel(len(calls), func(i int) { errs[i] = calls[i]() })
	return cmp.Or(errs...)
}

// ErrRestart is passed to Fail to have the role restarted at the same addresses.
var ErrRestart = errors.New("the role is restarting")

// DisplayName returns the name that users see. In role all it may differ from the certificate name,
// by which the cluster knows the process.
func (s *Process) DisplayName() string { return cmp.Or(s.Config.Name, s.CertName) }

// ProgressInterval is the interval between two progress reports.
const ProgressInterval = time.Second / 4

// Closers closes components in the reverse order of their start. It is not safe for concurrent use.
type Closers struct {
	closers []closer
}

type closer struct {
	name string
	end  func() error
}

// Add registers the function that closes a component that has just started.
func (c *Closers) Add(name string, end func() error) {
	c.closers = append(c.closers, closer{name, end})
}

// Close closes all components and returns their errors, each prefixed with the component's name.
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

// Run runs f in a goroutine, which Close cancels and waits for.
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

// Every is like Run, but calls f once per interval.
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
