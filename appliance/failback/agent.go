package failback

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/stall"
)

// The intervals between two exchanges. A result is sent sooner.
const (
	pollIdle     = 5 * time.Second
	pollActive   = time.Second
	pollDowntime = 100 * time.Millisecond

	progressInterval = 10 * time.Second // each report of progress is a change in Raft
)

// An exchange reads, stores and returns the state of all machines of a failback. Exchanges are
// therefore at least this far apart for each machine, so that a large failback needs no more of them
// than a small one, and its cost for each machine stays the same.
const spacingPerMachine = 4 * time.Millisecond

// The limits of a daemon's tasks that compare or copy at the same time. Those of VMs read whole disks.
// Those of attached volumes mostly wait for the cluster, but each may hold about 30 MB of hashes.
const (
	parallelVMs    = 4
	parallelGroups = 8
)

var retryDelays = backoff.Policy{First: 250 * time.Millisecond, Max: 10 * time.Second}

// ErrUnauthorized means that a task needs a Permit.
var ErrUnauthorized = errors.New("the failback is not authorized at this gateway")

// Executor does a task. It is called concurrently, but not for the same machine.
type Executor func(ctx context.Context, o Order, report func(api.Progress)) (Result, error)

// Exchanger calls Coordinator.Exchange at a node.
type Exchanger func(ctx context.Context, in Report) (State, error)

// Agent does the tasks of one daemon. It is safe for concurrent use.
type Agent struct {
	exchange Exchanger
	execute  Executor
	wake     chan struct{}
	vms      chan struct{} // a semaphore for parallelVMs
	groups   chan struct{} // a semaphore for parallelGroups
	sending  chan struct{} // holds a value during an exchange, so that reports arrive in their order

	mu       sync.Mutex
	state    State
	fetched  time.Time           // when the exchange of state began
	changed  time.Time           // of the latest Retry
	attempts map[string]*attempt // the latest for each machine, by group
	permits  int                 // counts the calls of ReportPermits
}

// attempt is one execution of a task.
type attempt struct {
	order   Order
	cancel  context.CancelFunc
	running bool
	update  Update
	urgent  bool // update has a result or a new error, which the coordinator does not have yet
	retryAt time.Time
	delay   time.Duration
	permits int // Agent.permits when it began
}

// NewAgent returns an agent that does nothing until Run.
func NewAgent(exchange Exchanger, execute Executor) *Agent {
	return &Agent{
		exchange: exchange,
		execute:  execute,
		wake:     make(chan struct{}, 1),
		vms:      make(chan struct{}, parallelVMs),
		groups:   make(chan struct{}, parallelGroups),
		sending:  make(chan struct{}, 1),
		attempts: map[string]*attempt{},
	}
}

// Runs returns the failbacks as of the latest exchange. The caller must not modify them.
func (a *Agent) Runs() (_ []api.FailbackRun, current bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state.Runs, a.fetched.After(a.changed) && time.Since(a.fetched) < 2*pollActive+a.spacingLocked()
}

// Find returns the newest matching failback as of the latest exchange, or the zero value if that
// did not list it. Such a failback counts as over only if there has been an exchange since the
// start and the latest Retry.
func (a *Agent) Find(matches func(api.FailbackRun) bool) (_ api.FailbackRun, over bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, r := range a.state.Runs {
		if matches(r) {
			return r, !r.Ended.IsZero()
		}
	}
	return api.FailbackRun{}, a.fetched.After(a.changed)
}

// Retry makes the agent fetch its orders, and repeat its failed tasks, without delay. Runs reports
// that it is outdated until then.
func (a *Agent) Retry() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.changed = time.Now()
	for _, at := range a.attempts {
		at.retryAt = time.Time{}
	}
	a.signal()
}

// ReportPermits sends the report of an authorization, whose permits must already be stored. No task
// that has looked for its permit earlier reports afterwards that the permit is missing, because
// every daemon would then ask for the authorization again.
func (a *Agent) ReportPermits(ctx context.Context, report Report) error {
	select {
	case a.sending <- struct{}{}:
		defer func() { <-a.sending }()
	case <-ctx.Done():
		return ctx.Err()
	}

	a.mu.Lock()
	a.permits++
	for group, at := range a.attempts {
		if at.update.Unauthorized {
			delete(a.attempts, group)
		}
	}
	a.mu.Unlock()

	defer a.Retry()
	_, err := a.exchange(ctx, report)
	return err
}

func (a *Agent) signal() {
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// Run returns when ctx has ended and all tasks have returned. A task begins only directly after an
// exchange has ordered it.
func (a *Agent) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()

	var reported time.Time
	for ctx.Err() == nil {
		withProgress := time.Since(reported) >= progressInterval
		if withProgress {
			reported = time.Now()
		}

		a.sending <- struct{}{}
		report, began := a.report(withProgress), time.Now()
		if s, err := a.exchange(ctx, report); err == nil { // the status reports an unreachable cluster
			a.receive(ctx, report, began, s, &tasks)
		}
		<-a.sending

		a.pause(ctx)
	}
}

// pause waits until the next exchange is due.
func (a *Agent) pause(ctx context.Context) {
	a.mu.Lock()
	spacing := a.spacingLocked()
	a.mu.Unlock()

	earliest := time.Now().Add(spacing)
	due := time.NewTimer(max(a.interval(), spacing))
	defer due.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-due.C:
			return
		case <-a.wake:
		}

		if a.cannotWait() {
			return
		}
		due.Reset(time.Until(earliest))
	}
}

// spacingLocked returns the minimum time between two exchanges.
func (a *Agent) spacingLocked() (spacing time.Duration) {
	for _, r := range a.state.Runs {
		if r.Ended.IsZero() {
			spacing += time.Duration(len(r.Machines)) * spacingPerMachine
		}
	}
	return spacing
}

// cannotWait reports whether Retry has asked for an exchange, or there are results that no other task
// could join.
func (a *Agent) cannotWait() bool {
	a.mu.Lock()
	defer a.mu.Unlock()

	var finished, working bool
	for _, at := range a.attempts {
		finished = finished || (at.urgent && at.update.Result != nil)
		working = working || (at.running && at.order.Task != Follow)
	}
	return !a.fetched.After(a.changed) || (finished && !working)
}

func (a *Agent) interval() time.Duration {
	interval := pollIdle
	runs, _ := a.Runs()
	for _, r := range runs {
		if r.Stage == api.StageStopping || r.Stage == api.StageStarting {
			return pollDowntime
		} else if r.Ended.IsZero() {
			interval = pollActive
		}
	}
	return interval
}

func (a *Agent) report(withProgress bool) Report {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := Report{Seen: a.state.Version}
	for _, at := range a.attempts {
		if at.urgent || withProgress && (at.running || at.order.Task == Follow) {
			r.Updates = append(r.Updates, at.update)
		}
	}
	return r
}

// receive interrupts the tasks of canceled failbacks, and starts those that are due.
func (a *Agent) receive(ctx context.Context, sent Report, began time.Time, s State, tasks *sync.WaitGroup) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.fetched = began
	if s.Version != a.state.Version {
		a.state = s
	}

	for group, at := range a.attempts {
		at.urgent = at.urgent && !slices.Contains(sent.Updates, at.update)
		wanted := slices.ContainsFunc(a.state.Orders, func(o Order) bool {
			return o.Group == group && o.Failback == at.order.Failback && o.Canceled == at.order.Canceled
		})
		if !wanted && at.running {
			at.cancel()
		} else if !wanted {
			delete(a.attempts, group)
		}
	}

	for _, o := range a.state.Orders {
		at := &attempt{
			order:   o,
			running: true,
			update:  Update{Failback: o.Failback, Group: o.Group, Task: o.Task},
			permits: a.permits,
		}

		switch last := a.attempts[o.Group]; {
		case o.Task == "":
			continue
		case last == nil:
		case last.running || last.urgent:
			continue
		case last.order.Task == o.Task && time.Now().Before(last.retryAt):
			continue
		case last.order.Task == o.Task:
			at.delay = last.delay
			at.update.Error, at.update.Waits = last.update.Error, last.update.Waits
		}

		running, cancel := context.WithCancel(ctx)
		at.cancel, a.attempts[o.Group] = cancel, at

		tasks.Go(func() {
			defer cancel()
			result, err := a.do(running, at)
			a.finish(at, result, err)
		})
	}
}

func (a *Agent) do(ctx context.Context, at *attempt) (Result, error) {
	if slices.Contains([]Task{Compare, Save, Copy, CatchUp, Adopt}, at.order.Task) {
		turns := a.vms
		if at.order.Served {
			turns = a.groups
		}

		select {
		case turns <- struct{}{}:
			defer func() { <-turns }()
		case <-ctx.Done():
			return Result{}, ctx.Err()
		}
	}

	began := time.Now()
	var steps int64
	stepLocked := func() {
		steps++
		at.update.Steps = steps
	}

	ctx = stall.WithListener(ctx, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		stepLocked()
	})

	return a.execute(ctx, at.order, func(p api.Progress) {
		a.mu.Lock()
		defer a.mu.Unlock()

		if p.Done != at.update.Done {
			stepLocked()
		}

		at.update.Done, at.update.Total = p.Done, p.Total
		if at.order.Task == Stop { // it reports the hosts for which it waits
			at.urgent = at.urgent || at.update.Error != p.Waiting
			at.update.Error, at.update.Waits = p.Waiting, p.Waiting != ""
		} else if time.Since(began) > progressInterval && at.update.Error != "" { // the retry has got past the error
			at.update.Error, at.update.Waits = "", false
			at.urgent = true
		}
	})
}

func (a *Agent) finish(at *attempt, result Result, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer a.signal()

	at.running, at.urgent, at.update.Activity = false, true, Activity{}

	switch {
	case err == nil && at.order.Task == Follow:
		at.retryAt, at.urgent, at.delay = time.Now().Add(pollActive), at.delay > 0, 0
		return
	case err == nil:
		at.update.Result = &result
		return
	case errors.Is(err, ErrUnauthorized) && at.permits != a.permits: // the permit may exist by now
		at.urgent = false
		return
	case errors.Is(err, ErrUnauthorized):
		at.update.Unauthorized = true
	default:
		at.update.Error, at.update.Waits = api.CauseAndAdvice(err), errors.As(err, new(waitError))
	}

	at.delay = retryDelays.Next(at.delay)
	at.retryAt = time.Now().Add(at.delay)
}
