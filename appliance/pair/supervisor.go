package pair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair/address"
	"github.com/weirstor/weir/appliance/pair/link"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/target/backoff"
)

// Options configure a Supervisor. All are required, except where a comment says otherwise.
type Options struct {
	Data      string                 // the data directory, which the caller has locked
	Dir       string                 // the local directory for the state file
	IsLocal   func(name string) bool // reports whether a file of the data directory is left out of the mirror
	Certs     func() string          // returns the directory of the gateway's certificate, which a secondary's first resync can change
	Providers []string               // may be empty

	Groups string                         // the directory of the groups, relative to Data
	Guard  func(name string) mirror.Guard // says how a file of the data directory is protected from a resync
	// CheckStart returns the reason why the secondary could not start a gateway, as far as that is
	// known without a start.
	CheckStart func() error
	// MeasureSpace describes the file system of the volumes, or returns nil. Calls do not overlap.
	MeasureSpace func() *api.Space
	// SharedSettings returns the settings with which a second gateway is set up.
	SharedSettings func() (link.Settings, error)

	Name     string                   // of this machine
	Version  string                   // of this program
	Settings func() map[string]string // digests of the settings that both members should share, by name

	Timeout     time.Duration // how long the partner may be silent before the link counts as broken
	ResyncRate  int64         // bytes per second that a resync may compare; 0: no limit
	VerifyEvery time.Duration // 0: never

	// AddressHook returns the function that moves the service address in a routed network, or nil.
	AddressHook func(netip.Prefix) func(ctx context.Context, held bool) error

	Log   *slog.Logger
	Event func(level, kind, text string)
}

// Supervisor runs one member of a pair. It is safe for concurrent use.
type Supervisor struct {
	opt     Options
	witness witnessCache
	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	tasks   sync.WaitGroup

	seen        atomic.Pointer[snapshot]
	leased      atomic.Pointer[session] // the session whose heartbeats renew the lease; nil while no lease is needed
	newest      atomic.Pointer[session] // may still be waiting for its predecessor to end
	network     atomic.Pointer[network]
	reachable   atomic.Pointer[witnessContact]
	fault       atomic.Pointer[string] // why the last link ended, or could not be opened
	obstacle    atomic.Pointer[string] // the secondary's latest result of CheckStart
	ownHello    atomic.Pointer[hello]
	verified    atomic.Pointer[api.PairVerification]
	copiedBytes atomic.Int64 // by resyncs that have ended
	keepsRole   atomic.Bool  // the primary is stopping without a yield

	ownSpace        atomic.Pointer[api.Space]
	lastPartnerDisk atomic.Pointer[diskReport]

	requests  sync.Mutex // serializes Init and Remove
	inSession sync.Mutex // held from a session's LinkUp to its LinkDown

	mu            sync.Mutex
	file          *stateFile // nil until the gateway first becomes a member
	state         state
	machine       *vote.Machine // nil like file
	service       *address.Service
	turn          *Turn
	session       *session
	mirror        *mirrorRun
	lastPrimary   *session             // the link on which this member was the secondary in sync; nil once that generation has ended
	failedResyncs int                  // in a row
	lastInSync    time.Time            // the latest heartbeat that arrived while in sync, or the start of the process
	failedStarts  int                  // in a row
	startError    string               // of the latest one
	lossDeadline  time.Time            // when damaged blocks stop waiting for the partner; zero while none waits
	partnerHosts  []address.Connection // at the end of the last session
	forcedBy      *api.AuditEntry      // for the audit log of the next primary's turn
	granted       vote.Ballot          // the witness's latest ballot, as of its last answer to a vote
	cancelVote    context.CancelFunc
	stopListening context.CancelFunc
	listening     <-chan struct{} // closed when the listener is; nil if there never was one
}

// snapshot is an immutable copy of the fields that are read without the mutex.
type snapshot struct {
	view       vote.View
	ballot     vote.Ballot
	state      state
	service    *address.Service
	turn       *Turn
	session    *session
	mirror     *mirrorRun
	startError string
	replaced   chan struct{} // closed when there is a newer snapshot
}

// Open loads the member's state, if there is any, and starts to look for the partner. stop is the
// context of the process: once it has ended, a primary that can neither continue nor shut down ends
// the process.
func Open(stop context.Context, opt Options) (*Supervisor, error) {
	s := &Supervisor{opt: opt, lastInSync: time.Now(), cancelVote: func() {}, stopListening: func() {}}
	var err error
	if s.file, s.state, err = openState(opt.Dir); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, api.Advise(fmt.Errorf("state of the pair: %w", err), "the volumes are not affected; see %s", api.RunbookOf(api.RuleNotPaired))
	}

	if s.state.Address.IsValid() {
		if s.service, err = s.findAddress(s.state.Address); err != nil {
			return nil, errors.Join(err, s.file.f.Close())
		}
	}

	s.witness.opt = opt
	s.witness.opt.Providers = s.Providers()
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.network.Store(&network{carrier: true})
	s.reachable.Store(&witnessContact{state: api.WitnessUnknown})
	s.fault.Store(new(""))
	s.obstacle.Store(new(""))
	context.AfterFunc(stop, s.exitIfBlocked)

	s.mu.Lock()
	defer s.mu.Unlock()

	s.beginTurn(s.file == nil)
	if s.file == nil {
		s.publish()
		return s, nil
	}

	var first vote.Step
	s.machine, first = vote.Start(s.state.Record)
	s.run(first)

	if s.state.isMember() && s.state.Record.State != vote.Retired {
		s.listen(nil)
	}

	s.startTasks()
	return s, nil
}

// Providers returns the configured addresses of provider nodes, or else those that the primary has
// sent when this member joined.
func (s *Supervisor) Providers() []string {
	if len(s.opt.Providers) > 0 {
		return s.opt.Providers
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Providers
}

// startTasks starts the goroutines of a member.
func (s *Supervisor) startTasks() {
	s.tasks.Go(s.dial)
	s.tasks.Go(s.probeWitness)
	s.tasks.Go(s.watchNetwork)
	s.tasks.Go(s.watchSpace)
	s.tasks.Go(s.verifyRegularly)
	s.tasks.Go(s.watchCopies)
	s.tasks.Go(func() {
		for backoff.Sleep(s.ctx, vote.TickInterval) == nil {
			s.event((*vote.Machine).Tick)
		}
	})
}

// Close ends the Supervisor's goroutines. The last turn must have ended.
func (s *Supervisor) Close() error {
	s.cancel()
	s.tasks.Wait()
	if s.file == nil {
		return s.witness.close()
	}
	return errors.Join(s.witness.close(), s.file.f.Close())
}

// Ballot returns the ballot under which the gateway opens sessions at the provider, or zero for a
// single gateway.
func (s *Supervisor) Ballot() vote.Ballot {
	s.endProbation()
	return s.seen.Load().ballot
}

// event applies one event to the rules.
func (s *Supervisor) event(f func(*vote.Machine) vote.Step) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.run(f(s.machine))
}

// run carries out a step. The caller holds the mutex.
func (s *Supervisor) run(step vote.Step) {
	before := s.state.Record

	if step.Save != nil {
		s.state.Record = *step.Save
		if s.state.Record.State == vote.Resyncing { // the partner's copy replaces this one
			s.state.Differ, s.state.Lost = false, nil
			s.failedStarts, s.startError = 0, ""
			s.verified.Store(nil)
			s.state.YieldedForSpace = time.Time{} // the partner serves, so it is able to start
		}
		if s.state.Record.State == vote.Paired && before.State != vote.Paired {
			s.state.FullAt = time.Time{}
		}
		s.mustSave()
	}

	if slices.Contains(step.Actions, vote.Exit) { // before publish, which would release the replies that wait for the lease
		s.exit("The other gateway of the pair has taken over, so this one stops serving hosts. " + s.machine.View().Text())
	}

	now := s.state.Record
	changed := now.State != before.State || now.Generation != before.Generation
	if changed {
		s.cancelVote()
	}

	if changed && (now.State == vote.Stale || now.State == vote.Single) && step.Send != nil {
		// The actions close the data connections. The partner must know the reason by then, or it
		// breaks the link and needs the witness.
		s.session.send(message{Status: step.Send})
		s.session.flush()
		step.Send = nil
	}

	for _, a := range step.Actions {
		s.act(a, step)
	}

	s.publish()
	if changed {
		s.reportChange(before)
	}
	if step.Send != nil {
		s.session.send(message{Status: step.Send})
	}
	if step.Ask != nil {
		s.ask(*step.Ask, s.lastInSync.Add(step.AskAfter))
	}
}

func (s *Supervisor) act(a vote.Action, step vote.Step) {
	switch a {
	case vote.StartGateway:
		s.beginTurn(true)
	case vote.GoAlone:
		s.detachMirror()
	case vote.StartResync:
		s.startResync(step.Resync, step.Full || s.state.Differ)
	case vote.ServeMirror:
		s.serveMirror()
	case vote.StopMirror:
		s.stopServingMirror()
	case vote.Dissolve:
		s.dissolve()
	}
}

// publish makes the current state visible to the goroutines that do not take the mutex.
func (s *Supervisor) publish() {
	next := &snapshot{
		state:      s.state,
		service:    s.service,
		turn:       s.turn,
		session:    s.session,
		mirror:     s.mirror,
		startError: s.startError,
		replaced:   make(chan struct{}),
	}

	if s.machine != nil {
		next.view, next.ballot = s.machine.View(), s.machine.Held()
	}

	if next.view.InSync && !next.view.Serving {
		s.lastPrimary = s.session
	} else if next.view.State != vote.Paired {
		s.lastPrimary = nil
	}

	if !next.view.NeedsLease {
		s.leased.Store(nil)
	} else if next.view.InSync {
		s.leased.Store(s.session)
	}

	if old := s.seen.Swap(next); old != nil {
		close(old.replaced)
	}
}

// await returns the first snapshot for which done is true, or the current one when ctx ends.
func (s *Supervisor) await(ctx context.Context, done func(*snapshot) bool) *snapshot {
	for {
		seen := s.seen.Load()
		if done(seen) {
			return seen
		}
		select {
		case <-seen.replaced:
		case <-ctx.Done():
			return seen
		}
	}
}

// saveTimeout is how long saving the state may take before the disk counts as failed.
const saveTimeout = 30 * time.Second

// mustSave saves the state, or ends the process.
func (s *Supervisor) mustSave() {
	hung := time.AfterFunc(saveTimeout, func() { s.exitForDisk(fmt.Errorf("no answer for %v", saveTimeout)) })
	defer hung.Stop()
	if err := s.file.save(s.state); err != nil {
		s.exitForDisk(err)
	}
}

// diskYieldTimeout is how long a member whose disk has failed tries to record that it yields.
const diskYieldTimeout = 2 * time.Second

// diskFailed ends the process of a primary whose disk has failed while the mirror was attached.
func (s *Supervisor) diskFailed(err error) {
	time.AfterFunc(diskYieldTimeout, func() { s.exitForDisk(err) })
	s.mu.Lock()
	s.yieldForDisk(err)
}

// yieldForDisk ends the process. The caller holds the mutex.
func (s *Supervisor) yieldForDisk(err error) {
	s.markStale()
	s.exitForDisk(err)
}

// markStale keeps a paired member that is about to exit from competing for the primary's role after
// its restart. The caller holds the mutex.
func (s *Supervisor) markStale() {
	if s.state.Record.State == vote.Paired {
		s.state.Record.State = vote.Stale
		s.mustSave()
	}
}

func (s *Supervisor) exitForDisk(err error) {
	s.announceResignation()
	s.exit(fmt.Sprintf("The disk of %s has failed or is full, so this gateway stops. If the pair was in sync, the other gateway has every "+
		"acknowledged write, and serves the hosts. The error was: %v", s.opt.Data, err))
}

// exitLogTimeout bounds the last log message, because the log may be on the disk that hangs.
const exitLogTimeout = 250 * time.Millisecond

// exit ends the process without answering hosts. The service address expires by itself.
func (s *Supervisor) exit(reason string) {
	time.AfterFunc(exitLogTimeout, func() { os.Exit(1) })
	s.opt.Log.Error(reason, "event", "pair.exit")
	os.Exit(1)
}

// blockedStopTimeout is how long a primary that is asked to stop waits for the witness or its
// partner.
const blockedStopTimeout = 5 * time.Second

// exitIfBlocked ends the process if the gateway's writes wait for a decision that does not come.
// Such a gateway cannot close its files.
func (s *Supervisor) exitIfBlocked() {
	for s.ctx.Err() == nil {
		s.await(s.ctx, (*snapshot).blocked)
		limit, cancel := context.WithTimeout(s.ctx, blockedStopTimeout)
		last := s.await(limit, func(seen *snapshot) bool { return !seen.blocked() })
		cancel()
		if last.blocked() && s.ctx.Err() == nil {
			s.exit("This gateway reaches neither its partner nor the provider, so it cannot shut down in order. No acknowledged write is lost.")
		}
	}
}

// blocked reports whether this member serves hosts, but may not acknowledge their writes.
func (seen *snapshot) blocked() bool { return seen.view.NeedsLease && !seen.view.InSync }

// reportChange publishes an event for a new state or generation.
func (s *Supervisor) reportChange(before vote.Record) {
	now, other := s.state.Record, s.state.Partner.Name
	switch now.State {
	case vote.Paired:
		s.opt.Event("info", "pair.paired", fmt.Sprintf("this gateway and %s are in sync, in generation %d", other, now.Generation))
	case vote.Alone:
		if s.turn.isStarted() {
			s.opt.Event("warning", "pair.alone", fmt.Sprintf("this gateway continues without %s, in generation %d; new writes are on one disk only", other, now.Generation))
		} else {
			s.opt.Event("warning", "pair.takeover", fmt.Sprintf("this gateway takes over from %s, in generation %d", other, now.Generation))
		}
	case vote.Resyncing:
		if before.State != vote.Resyncing || before.Generation == 0 {
			s.opt.Event("info", "pair.resync", "this gateway is the secondary, and catches up with "+other)
		}
	case vote.Stale:
		s.opt.Event("info", "pair.yielded", "this gateway leaves the hosts to "+other)
	case vote.Diverged, vote.Retired:
		s.opt.Event("error", "pair.left", s.machine.View().Text())
	case vote.Single:
		s.opt.Event("info", "pair.removed", "the pair was removed, and this is a single gateway")
	}
}
