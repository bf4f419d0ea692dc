package protect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/backoff"
)

// ErrEnded is returned by Run after the gateway has ended the protection and Source.Remove has
// succeeded.
var ErrEnded = errors.New("protection has ended")

// errPaused interrupts a round for a pause.
var errPaused = errors.New("protection was paused")

// errPostponed means that a round has not begun, because of Machine.MayRestart.
var errPostponed = errors.New("the machine may be restarting")

// restartGrace returns how long such a round is postponed.
func restartGrace(orders api.ProtectorOrders) time.Duration {
	return min(4*interval(orders), 2*time.Minute)
}

// Options configure Run.
type Options struct {
	Machine string
	Source  Source
	Target  Target
	Logger  *slog.Logger
}

const (
	abortTimeout  = 2 * time.Second
	reportTimeout = 20 * time.Second // without an answered report for this long, the open round is given up
)

var retryDelays = backoff.Policy{First: 250 * time.Millisecond, Max: 30 * time.Second}

// Run copies the machine in rounds until ctx is done or the gateway ends the protection, which must
// have been started (calls.StartProtection). It retries after every failure. It returns ErrEnded or
// the error of ctx.
func Run(ctx context.Context, opt Options) error {
	l := &loop{Options: opt, changed: make(chan struct{}, 1)}
	l.Logger = cmp.Or(opt.Logger, slog.New(slog.DiscardHandler)).With("machine", opt.Machine)
	reporting, stop := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() { l.report(reporting) })
	defer reporter.Wait()
	defer stop()
	return l.run(ctx)
}

// loop is the state of Run. One goroutine runs the rounds, and another one reports and receives
// orders.
type loop struct {
	Options
	changed chan struct{} // signalled when the orders have changed

	stopped time.Time // since when Machine.MayRestart is set; used only by the goroutine that runs the rounds

	mu       sync.Mutex
	orders   api.ProtectorOrders // zero until the first reply
	round    *Round              // nil between rounds
	cancel   context.CancelCauseFunc
	failure  string // of the latest step
	failed   string // the request for which that step ran
	checked  string // the latest request for which the machine was found to be stopped
	warnings []string
	uncopied []string // of the latest Machine
	findings []string // the warnings of the latest sealed round
	parked   api.ParkedPeriod
	released string // the latest pause for which the machine was released; written only by the goroutine that runs the rounds
}

// schedule is the state of the goroutine that runs the rounds.
type schedule struct {
	began    time.Time     // of the latest round
	retryAt  time.Time     // zero unless the latest step failed
	delay    time.Duration // before retryAt
	tried    string        // the request of the latest round
	pause    string        // in the latest orders
	compare  bool          // likewise
	quiesced bool          // the machine may be stopped

	compareAt time.Time // when a background check is due to begin or continue
}

// compareDelay lets a restored machine boot, and its first point reach the provider, before a
// background check competes with them.
const compareDelay = 15 * time.Second

// idleWait is the wait while only new orders can lead to a step.
const idleWait = time.Hour

func (l *loop) run(ctx context.Context) error {
	var s schedule
	_, s.quiesced = l.Source.(Quiescer)

	for ctx.Err() == nil {
		l.mu.Lock()
		orders := l.orders
		l.mu.Unlock()

		if orders.Pause != s.pause { // neither a pause nor its end waits for the retry of an earlier step
			s.pause, s.retryAt = orders.Pause, time.Time{}
		}
		if orders.Compare != s.compare {
			s.compare, s.compareAt = orders.Compare, time.Now().Add(compareDelay)
		}

		step, due := l.next(&s, orders)
		if wait := time.Until(due); wait > 0 {
			select {
			case <-ctx.Done():
			case <-l.changed:
			case <-time.After(wait):
			}
			continue
		}

		err := step(ctx)
		if errors.Is(err, ErrEnded) {
			return err
		}
		if ctx.Err() != nil {
			break
		}
		if errors.Is(err, errPaused) {
			continue
		}

		if errors.Is(err, errPostponed) {
			s.retryAt = time.Now().Add(restartGrace(orders) / 8)
			continue
		}

		if l.setFailure(err, s.tried); err == nil {
			s.retryAt, s.delay = time.Time{}, 0
		} else {
			s.delay = retryDelays.Next(s.delay)
			s.retryAt = time.Now().Add(min(s.delay, max(interval(orders), retryDelays.First)))
		}
	}

	return ctx.Err()
}

func interval(orders api.ProtectorOrders) time.Duration {
	return time.Duration(orders.Every * float64(time.Second))
}

// next returns the step that the orders call for, and when it is due.
func (l *loop) next(s *schedule, orders api.ProtectorOrders) (step func(context.Context) error, due time.Time) {
	q, _ := l.Source.(Quiescer)
	round := func(ctx context.Context) error {
		s.began, s.tried = time.Now(), orders.Request
		if orders.Request == "" { // a request may cut the check short
			defer func() { s.compareAt = time.Now().Add(compareDelay) }()
		}

		if orders.Quiesce && q != nil {
			s.quiesced = true // a failed Quiesce may have had an effect
			if err := q.Quiesce(ctx); err != nil {
				return fmt.Errorf("stopping the machine for the cutover: %w", err)
			}
		}

		err := l.runRound(ctx, orders)
		if errors.As(err, new(*DifferenceError)) {
			l.Logger.Warn("repairing the copy", "err", err)
			return l.runRound(ctx, orders)
		}

		return err
	}

	switch {
	case orders.Version == "":
		return nil, time.Now().Add(idleWait)
	case s.quiesced && !orders.Quiesce && (orders.Stop == "" || orders.Stop == api.ProtectionStopped):
		return func(ctx context.Context) error {
			err := q.Resume(ctx)
			s.quiesced = err != nil
			return err
		}, s.retryAt
	case orders.Stop != "":
		return func(ctx context.Context) error { return l.end(ctx, orders.Stop) }, s.retryAt
	case orders.Pause != "" && orders.Pause != l.released:
		s.began = time.Time{} // a round is due when the pause ends
		return func(ctx context.Context) error { return l.release(ctx, orders.Pause) }, s.retryAt
	case orders.Pause != "":
		return nil, time.Now().Add(idleWait)
	case orders.Request != s.tried && orders.CheckStop:
		return func(context.Context) error {
			s.tried = orders.Request
			return l.checkStopped(orders.Request)
		}, time.Time{}
	case orders.Request != "" && orders.Request != s.tried:
		return round, time.Time{}
	case orders.Quiesce:
		return nil, time.Now().Add(idleWait)
	}

	due = nextRound(l.Machine, s.began, interval(orders))
	if s.compare && s.compareAt.Before(due) {
		due = s.compareAt
	}
	return round, cmp.Or(s.retryAt, due)
}

// nextRound returns when the round after the one that began then is due. Each machine has its own
// phase within the interval, so that machines which start together drift apart. Rounds reach it by
// beginning up to a quarter of the interval early, and never late.
func nextRound(machine string, began time.Time, every time.Duration) time.Time {
	if began.IsZero() || every <= 0 {
		return began
	}
	late := (uint64(began.UnixNano()) + xxh3.HashString(machine)/2) % uint64(every)
	if late > uint64(every-every/64) { // the timer and the wall clock differ slightly
		late = 0
	}
	return began.Add(every - min(time.Duration(late), every/4))
}

// failureText returns the text of err with its advice, or "" for nil.
func failureText(err error) string {
	if err == nil {
		return ""
	}
	return api.TextWithAdvice(err)
}

// setFailure records the outcome of a step for the next report, and logs it if it has changed.
func (l *loop) setFailure(err error, request string) {
	text := failureText(err)
	l.mu.Lock()
	defer l.mu.Unlock()

	switch {
	case text == l.failure:
	case err != nil:
		l.Logger.Warn("no new recovery point; retrying", "err", err)
	case l.orders.Pause != "": // the step has released the machine, and no round has run
	default:
		l.Logger.Info("rounds succeed again")
	}

	if l.failure, l.failed = text, ""; err != nil {
		l.failed = request
	}
}

// runRound runs one round to its seal.
func (l *loop) runRound(ctx context.Context, orders api.ProtectorOrders) error {
	copying, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	l.setRound(nil, cancel)
	defer l.setRound(nil, nil)

	m, done, err := l.describe(copying, orders.Request != "")
	if errors.Is(err, errNoRound) {
		l.mu.Lock()
		l.uncopied = m.Uncopied
		l.mu.Unlock()
		return nil
	} else if err != nil {
		return err
	}
	defer done()

	l.mu.Lock()
	l.warnings, l.uncopied = m.Warnings, m.Uncopied
	l.mu.Unlock()

	if orders.Quiesce && len(m.Uncopied) > 0 { // the disk may be newer than the report that the cutover has checked
		return errors.New(m.Uncopied[0])
	}

	if !m.MayRestart {
		l.stopped = time.Time{}
	} else if l.stopped = cmp.Or(l.stopped, time.Now()); orders.Request == "" && time.Since(l.stopped) < restartGrace(orders) {
		return errPostponed
	}

	begin := api.RoundBegin{Identity: m.Identity, Disks: m.Disks, Request: orders.Request}
	if orders.Protocol >= api.RoundProtocol {
		begin.Allocated = m.Allocated
	}

	begun, err := l.Target.BeginRound(copying, l.Machine, begin)
	if err != nil {
		return cmp.Or(context.Cause(copying), err)
	}

	r := NewRound(l.Target, l.Machine, begun)
	r.Last, r.Requested, r.spareUntil = orders.Quiesce, orders.Request != "", time.Now().Add(interval(orders)*3/4)
	l.setRound(r, cancel)

	result, err := l.copy(copying, r)
	difference := r.difference.Load()
	if difference != nil && err == nil {
		err = &DifferenceError{*difference}
	} else if !errors.As(err, new(*DifferenceError)) {
		difference = nil // the source's own error, such as a broken snapshot, may explain it
	}

	if err == nil {
		var last api.ProtectorReport
		r.progress(&last)
		seal := api.RoundSeal{Application: result.Application, Compare: last.Compare, Skipped: result.Skipped}
		seal.Machine = forGateway(result.Definition, orders.Protocol)
		if r.hasChecks {
			seal.Checked, seal.ShutOff, seal.Doubt = r.checked(), result.ShutOff, result.Doubt
		}
		if !result.Moment.IsZero() {
			seal.Age = max(time.Since(result.Moment).Seconds(), 0)
		}
		_, err = l.Target.SealRound(copying, l.Machine, r.ID, seal)
	}

	if err != nil {
		err = cmp.Or(context.Cause(copying), err)
		aborting, done := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer done()
		_ = l.Target.AbortRound(aborting, l.Machine, r.ID, api.RoundAbort{Reason: err.Error(), Difference: difference}) // otherwise the lease ends it
		return err
	}

	l.mu.Lock()
	l.findings = result.Warnings
	l.mu.Unlock()
	return l.Source.Sealed(ctx, r.ID)
}

// forGateway returns def without the fields that a gateway with an earlier revision of the protocol
// would refuse.
func forGateway(def *api.MachineDefinition, protocol int) *api.MachineDefinition {
	if def == nil || protocol >= api.RoundProtocolUnbootable {
		return def
	}
	def = new(*def)
	def.Unbootable = false
	if protocol < api.RoundProtocol {
		def.Warnings = nil
	}
	return def
}

func (l *loop) setRound(r *Round, cancel context.CancelCauseFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.round, l.cancel = r, cancel
}

// checkStopped has the next report confirm the request if the machine is still stopped.
func (l *loop) checkStopped(request string) error {
	c, ok := l.Source.(StopChecker)
	if !ok {
		return errors.New("this protector cannot stop its machine")
	}
	if err := c.CheckStopped(); err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.checked = request
	return nil
}

// release frees the machine for its administrator. The next report confirms the pause.
func (l *loop) release(ctx context.Context, pause string) error {
	if r, ok := l.Source.(Releaser); ok {
		if err := r.Release(ctx); err != nil {
			return fmt.Errorf("releasing the machine for the pause: %w", err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.released = pause
	return nil
}

// end removes the change tracking from the source, and confirms that to the gateway.
func (l *loop) end(ctx context.Context, why string) error {
	if err := l.Source.Remove(ctx); err != nil {
		return fmt.Errorf("removing the change tracking from the source: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if _, err := l.Target.Report(ctx, l.Machine, api.ProtectorReport{Removed: true}); err != nil && !errors.Is(err, api.ErrNotFound) {
		l.Logger.Warn("the source is clean, but the gateway could not be informed", "err", err)
	}
	return fmt.Errorf("%w: machine %s was %s", ErrEnded, l.Machine, why)
}

// report sends reports and receives orders until ctx is done. It interrupts the open round when
// protection ends or the gateway stops answering, so that the source does not hold a snapshot for
// nothing.
func (l *loop) report(ctx context.Context) {
	var delay time.Duration
	for answered := time.Now(); ctx.Err() == nil; {
		l.mu.Lock()
		in := api.ProtectorReport{
			Error:    l.failure,
			Failed:   l.failed,
			Warnings: slices.Concat(l.findings, l.warnings),
			Seen:     l.orders.Version,
			Parked:   l.parked,
		}

		if l.orders.Protocol >= api.RoundProtocolUncopied {
			in.Uncopied = l.uncopied
		} else {
			in.Warnings = append(in.Warnings, l.uncopied...)
		}
		if l.orders.Pause == l.released {
			in.Paused = l.released
		}
		if l.orders.Request == l.checked {
			in.Stopped = l.checked
		}
		if l.round != nil {
			l.round.progress(&in)
		}
		l.mu.Unlock()

		call, cancel := context.WithTimeout(ctx, reportTimeout)
		orders, err := l.Target.Report(call, l.Machine, in)
		cancel()

		if err == nil {
			answered, delay = time.Now(), 0
			l.setOrders(orders)
			continue
		}

		if delay == 0 && ctx.Err() == nil {
			l.Logger.Warn("cannot report to the gateway; retrying", "err", err)
		}
		if time.Since(answered) >= reportTimeout {
			l.interrupt(fmt.Errorf("the gateway does not answer: %w", err))
		}

		delay = min(retryDelays.Next(delay), 2*time.Second)
		_ = backoff.Sleep(ctx, delay)
	}
}

func (l *loop) setOrders(orders api.ProtectorOrders) {
	l.mu.Lock()
	changed := orders != l.orders
	l.orders = orders
	if l.round != nil && orders.Request != "" {
		l.round.awaited.Store(true)
	}
	round := l.round
	l.mu.Unlock()

	switch {
	case orders.Stop != "":
		l.interrupt(fmt.Errorf("machine %s was %s", l.Machine, orders.Stop))
	case orders.Pause != "":
		l.interrupt(errPaused)
	case round == nil:
	case round.Last && !orders.Quiesce: // the machine must not stay stopped until the round ends
		l.interrupt(errors.New("the cutover was rolled back"))
	case !round.Last && orders.Quiesce && round.isWaiting(): // it may never end while the machine writes
		l.interrupt(errors.New("the last round of a cutover replaces this one"))
	}

	if changed {
		select {
		case l.changed <- struct{}{}:
		default:
		}
	}
}

// interrupt cancels the round in progress, if there is one.
func (l *loop) interrupt(cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cancel != nil {
		l.cancel(cause)
	}
}
