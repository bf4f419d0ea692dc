package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
)

const (
	jobsKept   = 200 // finished jobs that are kept
	runningMax = 32

	// urgentMax only bounds the memory. It is far above the number of groups that a daemon can have
	// in a failover or a revert at once.
	urgentMax = 4096
)

var (
	errCancelled = errors.New("cancelled")
	errClosing   = errors.New("the daemon ends")
)

// Work is the body of a job. It must return soon after ctx ends. report may be called from any
// goroutine until Work returns.
type Work func(ctx context.Context, report func(api.Progress)) (result any, err error)

// Options of a Manager.
type Options struct {
	Dir    string           // directory for the job files, created if necessary; required
	Files  durable.Files    // writes the files in Dir
	Logger *slog.Logger     // required
	Event  func(api.Event)  // called when a job starts or ends; may be nil
	Now    func() time.Time // the clock; time.Now when nil
}

// Manager runs jobs. Safe for concurrent use.
type Manager struct {
	opt    Options
	files  files
	ctx    context.Context
	cancel context.CancelCauseFunc
	all    sync.WaitGroup

	mu struct {
		sync.Mutex
		byID     map[uint64]*job
		last     uint64 // ID of the newest job
		watchers map[chan struct{}]struct{}
	}
}

// job is one job; its fields are guarded by the Manager's mutex.
type job struct {
	api.Job
	id     uint64
	urgent bool
	cancel context.CancelCauseFunc
	passed func() bool // reports whether the work is past its point of no return; nil if it has not run in this process
}

// Open reads the jobs of earlier runs.
func Open(o Options) (*Manager, error) {
	if o.Dir == "" || o.Logger == nil {
		return nil, errors.New("jobs: Dir and Logger are required")
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Event == nil {
		o.Event = func(api.Event) {}
	}

	m := &Manager{opt: o, files: files{o.Files, o.Dir}}
	m.mu.byID = make(map[uint64]*job)
	m.mu.watchers = make(map[chan struct{}]struct{})
	m.ctx, m.cancel = context.WithCancelCause(context.Background())

	kept, err := m.files.read(o.Logger)
	if err != nil {
		return nil, err
	}

	for id, k := range kept {
		j := &job{Job: k, id: id, cancel: func(error) {}}
		m.mu.byID[id] = j
		m.mu.last = max(m.mu.last, id)
		if !k.Over() {
			if err := m.interrupted(j); err != nil {
				return nil, err
			}
		}
	}

	m.pruneLocked()
	return m, nil
}

// interrupted marks a job that was running when the process ended.
func (m *Manager) interrupted(j *job) error {
	j.State, j.Ended = api.JobInterrupted, m.opt.Now()
	j.appendLog(j.Ended, "interrupted: the process ended while the job ran")
	m.opt.Event(api.Event{
		Level: "warning",
		Kind:  "job.interrupted",
		Text:  fmt.Sprintf("job %s, %s, was interrupted by the end of the process", j.ID, j.Title),
	})
	return m.writeUnlessFull(j)
}

// writeUnlessFull stores a job. On a full disk it keeps the job only in memory, because that must
// prevent neither a failover nor the daemon's start.
func (m *Manager) writeUnlessFull(j *job) error {
	err := m.files.write(&j.Job)
	if vfs.IsNoSpace(err) {
		m.opt.Logger.Warn("the disk is full, so a job is not saved", "job", j.ID, "err", err)
		return nil
	}
	return err
}

// Start runs work as a job. The job is on stable storage when Start returns, unless the disk is
// full. It returns api.ErrTooMany if too many jobs are running.
func (m *Manager) Start(kind, title, by string, work Work) (api.Job, error) {
	return m.start(kind, title, by, work, false)
}

// StartUrgent is like Start, for a job that recovers data or machines. The jobs of Start never keep
// it from running.
func (m *Manager) StartUrgent(kind, title, by string, work Work) (api.Job, error) {
	return m.start(kind, title, by, work, true)
}

func (m *Manager) start(kind, title, by string, work Work, urgent bool) (api.Job, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.ctx.Err() != nil {
		return api.Job{}, fmt.Errorf("%w: %w", api.ErrUnavailable, errClosing)
	}

	running := 0
	for _, j := range m.mu.byID {
		if !j.Over() && j.urgent == urgent {
			running++
		}
	}

	limit := runningMax
	if urgent {
		limit = urgentMax
	}

	if running >= limit {
		return api.Job{}, api.WithAdvice(fmt.Errorf("%w: %d jobs are already running", api.ErrTooMany, running),
			api.Step("wait for one, or cancel it; to list them, run", "weir job list"))
	}

	id := m.mu.last + 1
	now := m.opt.Now()
	j := &job{
		id:     id,
		urgent: urgent,
		Job: api.Job{
			ID:      strconv.FormatUint(id, 10),
			Kind:    kind,
			Title:   title,
			By:      by,
			State:   api.JobRunning,
			Started: now,
		},
	}

	j.appendLog(now, "started by "+by)
	if err := m.writeUnlessFull(j); err != nil {
		return api.Job{}, fmt.Errorf("%w: job: %w", api.ErrUnavailable, err)
	}

	wanted, cancel := context.WithCancelCause(m.ctx)
	ctx, release := noreturn.Bind(wanted, m.ctx)
	j.cancel = cancel
	j.passed = func() bool { return noreturn.Passed(ctx) }
	m.mu.byID[id], m.mu.last = j, id
	m.all.Add(1)

	go func() {
		defer m.all.Done()
		defer cancel(nil)
		defer release()
		m.run(ctx, j, work)
	}()

	m.notifyLocked()
	m.opt.Event(api.Event{
		Level: "info",
		Kind:  "job.started",
		Text:  fmt.Sprintf("job %s: %s, requested by %s", j.ID, title, by),
	})

	return j.copy(), nil
}

// run does the work and notes how it ended.
func (m *Manager) run(ctx context.Context, j *job, work Work) {
	result, err := runRecovering(ctx, work, func(p api.Progress) { m.report(j, p) })
	var raw json.RawMessage
	if err == nil {
		raw, err = json.Marshal(result)
	}
	m.end(ctx, j, raw, err)
}

// runRecovering runs the work and converts a panic into an error.
func runRecovering(ctx context.Context, work Work, report func(api.Progress)) (result any, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: the work failed: %v", api.ErrInternal, p)
		}
	}()
	return work(ctx, report)
}

func (m *Manager) report(j *job, p api.Progress) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if j.Progress == nil || j.Progress.What != p.What {
		j.appendLog(m.opt.Now(), p.What)
	}
	j.Progress = &p
	m.notifyLocked()
}

// end records the outcome. Work that completed despite a cancellation counts as done.
func (m *Manager) end(ctx context.Context, j *job, result json.RawMessage, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	cause := context.Cause(ctx)
	level := "info"
	switch {
	case err == nil:
		j.State, j.Result = api.JobDone, result
	case errors.Is(cause, errCancelled):
		j.State = api.JobCancelled
	case errors.Is(cause, errClosing):
		j.State = api.JobInterrupted
	default:
		j.State, j.Problem, level = api.JobFailed, api.ProblemOf(err), "warning"
	}

	j.Ended = m.opt.Now()
	text := j.State
	if err != nil {
		text += ": " + err.Error()
	}

	j.appendLog(j.Ended, text)
	if werr := m.files.write(&j.Job); werr != nil {
		m.opt.Logger.Error("the result of a job could not be saved", "job", j.ID, "err", werr)
		j.appendLog(m.opt.Now(), "this result could not be saved: "+werr.Error())
	}

	m.opt.Event(api.Event{
		Level: level,
		Kind:  "job." + j.State,
		Text:  fmt.Sprintf("job %s, %s: %s", j.ID, j.Title, text),
	})

	m.pruneLocked()
	m.notifyLocked()
}

// pruneLocked drops the oldest jobs that have ended.
func (m *Manager) pruneLocked() {
	var over []uint64
	for id, j := range m.mu.byID {
		if j.Over() {
			over = append(over, id)
		}
	}

	slices.Sort(over)
	for _, id := range over[:max(0, len(over)-jobsKept)] {
		if err := m.files.remove(id); err != nil {
			m.opt.Logger.Warn("an old job could not be removed", "job", id, "err", err)
			continue
		}
		delete(m.mu.byID, id)
	}
}

// Cancel asks a job to stop; its state shows when it has. A job that is past its point of no return
// continues, and is returned as Fixed. Cancel returns api.ErrConflict if the job has already ended.
func (m *Manager) Cancel(id string) (api.Job, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	j, err := m.findLocked(id)
	if err != nil {
		return api.Job{}, err
	}
	if j.Over() {
		return api.Job{}, fmt.Errorf("%w: job %s is %s already", api.ErrConflict, id, j.State)
	}

	j.appendLog(m.opt.Now(), "cancellation requested")
	j.cancel(errCancelled)
	if j.passed() {
		j.Fixed = true
		j.appendLog(m.opt.Now(), "the job continues, because it is past its point of no return")
	}

	m.notifyLocked()
	return j.copy(), nil
}

// Get returns one job with log and result.
func (m *Manager) Get(id string) (api.Job, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	j, err := m.findLocked(id)
	if err != nil {
		return api.Job{}, err
	}
	return j.copy(), nil
}

func (m *Manager) findLocked(id string) (*job, error) {
	n, err := strconv.ParseUint(id, 10, 64)
	if j := m.mu.byID[n]; err == nil && j != nil {
		return j, nil
	}
	return nil, fmt.Errorf("%w: job %q", api.ErrNotFound, id)
}

// List returns the jobs without log and result, the newest first.
func (m *Manager) List() []api.Job {
	m.mu.Lock()
	defer m.mu.Unlock()

	ids := make([]uint64, 0, len(m.mu.byID))
	for id := range m.mu.byID {
		ids = append(ids, id)
	}

	slices.Sort(ids)
	slices.Reverse(ids)

	out := make([]api.Job, 0, len(ids))
	for _, id := range ids {
		j := m.mu.byID[id].copy()
		j.Log, j.Result = nil, nil
		out = append(out, j)
	}

	return out
}

// Watch returns a channel that is signalled soon after any change. The caller must call stop once.
func (m *Manager) Watch() (changed <-chan struct{}, stop func()) {
	c := make(chan struct{}, 1)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.watchers[c] = struct{}{}
	return c, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.mu.watchers, c)
	}
}

func (m *Manager) notifyLocked() {
	for c := range m.mu.watchers {
		select {
		case c <- struct{}{}:
		default: // a signal is already pending
		}
	}
}

// Close cancels all jobs, marks them as interrupted and waits for them.
func (m *Manager) Close() error {
	m.mu.Lock()
	m.cancel(errClosing)
	m.mu.Unlock()
	m.all.Wait()
	return nil
}
