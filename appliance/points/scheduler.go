package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
)

const (
	schedulesMax  = 16 // of one group
	schedulerTick = time.Second
	stampLayout   = "-20060102-150405" // follows the name of a schedule in the names of its snapshots

	// The delay after a failure doubles from retryMin to retryMax. A consistent snapshot may freeze
	// applications at every attempt.
	retryMin = 5 * time.Second
	retryMax = 15 * time.Minute

	// commitPatience is how long the scheduler waits for a sealed snapshot, which is committed
	// later in any case.
	commitPatience = time.Minute
)

// Scheduler creates the snapshots that schedules ask for, and deletes expired snapshots and the
// expired points of deleted volumes. All three are stored in the records of the gateway's groups.
// It is safe for concurrent use.
type Scheduler struct {
	catalog *Catalog
	groups  ServingGroups
	busy    sync.Map // the keys are the tasks that are running, without their name

	mu       sync.Mutex
	failures map[task]failure
	sweeps   map[string]sweep // by group
}

// ServingGroups is the part of group.Set that the Scheduler uses.
type ServingGroups interface {
	Find(name string) (*group.Group, error)
	Serving() []*group.Group
	Volumes() []*intercept.Volume
}

// task identifies recurring work on a group. Each kind has its own goroutine. The schedules of a
// group share one, because only one of them can freeze the applications.
type task struct {
	group string
	kind  taskKind
	name  string // of a schedule, or of a snapshot that expires
}

type taskKind int

const (
	scheduling taskKind = iota
	expiring            // snapshots
	sweeping            // the points of deleted volumes
)

type failure struct {
	err   string
	delay time.Duration
	retry time.Time // on the monotonic clock
}

// NewScheduler returns a Scheduler that does nothing until Run is called.
func NewScheduler(catalog *Catalog, groups ServingGroups) *Scheduler {
	return &Scheduler{catalog: catalog, groups: groups, failures: map[task]failure{}, sweeps: map[string]sweep{}}
}

// Run returns when ctx has ended and the snapshots in progress have stopped. Each group has its own
// goroutines, so that a slow hook delays no other group.
func (s *Scheduler) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()

	tick := time.NewTicker(schedulerTick)
	defer tick.Stop()

	start := func(key task, work func()) {
		if _, running := s.busy.LoadOrStore(key, true); !running {
			workers.Go(func() {
				defer s.busy.Delete(key)
				work()
			})
		}
	}

	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}

		for _, g := range s.groups.Serving() {
			r := g.Record.Get()
			if len(r.Schedules) > 0 && !g.Moved() {
				start(task{group: g.Name, kind: scheduling}, func() { s.runSchedules(ctx, g) })
			}
			if len(r.Expiries) > 0 {
				start(task{group: g.Name, kind: expiring}, func() { s.deleteExpired(ctx, g) })
			}
			if len(r.Retained) > 0 {
				start(task{group: g.Name, kind: sweeping}, func() { s.sweepDeletedVolumes(ctx, g) })
			}
		}
	}
}

func (s *Scheduler) failure(key task) failure {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures[key]
}

// record stores the outcome of a task, and reports whether to publish it: the first failure, and
// then one every retryMax.
func (s *Scheduler) record(key task, err error) (publish bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.failures[key]
	if err == nil {
		delete(s.failures, key)
		return false
	}
	delay := min(max(2*before.delay, retryMin), retryMax)
	s.failures[key] = failure{err.Error(), delay, time.Now().Add(delay)}
	return before.err == "" || delay == retryMax
}

// deleteExpired deletes the snapshots that are due. Each has its own delay after a failure, so that
// a locked one does not hold up the others.
func (s *Scheduler) deleteExpired(ctx context.Context, g *group.Group) {
	if g.CheckReplicating() != nil { // after a failover, the snapshots are the other site's
		return
	}

	due := dueExpiries(g.Record.Get(), g.Path.ID(), g.Path.Ledger().Committed.End, g.Proc.Clock.Now())
	for _, e := range s.withoutDelayed(g.Name, due) {
		err := s.catalog.expire(ctx, g, e)
		if s.record(task{g.Name, expiring, e.Name}, err) {
			g.Proc.Log.Info("an expired snapshot is kept until it can be deleted", "group", g.Name, "snapshot", e.Name, "err", err)
		}
		if ctx.Err() != nil || errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrTimeout) {
			return
		}
	}
}

// withoutDelayed returns the due expiries of a group that do not wait for a retry. It forgets the
// failures of those that are no longer due.
func (s *Scheduler) withoutDelayed(groupName string, due []group.Expiry) (ready []group.Expiry) {
	s.mu.Lock()
	defer s.mu.Unlock()

	isDue := map[string]bool{}
	for _, e := range due {
		isDue[e.Name] = true
		if !time.Now().Before(s.failures[task{groupName, expiring, e.Name}].retry) {
			ready = append(ready, e)
		}
	}

	maps.DeleteFunc(s.failures, func(key task, _ failure) bool {
		return key.group == groupName && key.kind == expiring && !isDue[key.name]
	})
	return ready
}

// runSchedules takes one snapshot for each schedule that is due, however many of its times have
// passed.
func (s *Scheduler) runSchedules(ctx context.Context, g *group.Group) {
	for _, sch := range g.Record.Get().Schedules {
		key, now := task{g.Name, scheduling, sch.Name}, g.Proc.Clock.Now()
		if time.Now().Before(s.failure(key).retry) {
			continue
		}

		times, err := parseSchedule(sch.ScheduleSet)
		if err == nil && !times.Due(sch.Since, now) {
			continue
		}
		if err == nil {
			err = takeScheduled(ctx, g, sch, now)
		}
		if ctx.Err() != nil {
			return
		}
		if s.record(key, err) {
			g.Event("warning", "snapshot.failed", fmt.Sprintf("schedule %s of group %s has failed, and keeps running: %v", sch.Name, g.Name, err))
		}

		recordScheduleError(g, sch, s.failure(key).err)
	}
}

// recordScheduleError stores why a schedule has failed, or "" if it has not, so that its alert
// lasts over a restart.
func recordScheduleError(g *group.Group, sch group.Schedule, text string) {
	if text == sch.Error {
		return
	}

	err := changeSchedules(g, func(list []group.Schedule) []group.Schedule {
		if i, found := indexOf(list, sch.Name); found {
			list[i].Error = text
		}
		return list
	})
	if err != nil {
		g.Proc.Log.Warn("cannot record the outcome of a schedule", "group", g.Name, "schedule", sch.Name, "err", err)
	}
}

// takeScheduled returns nil for a snapshot that is sealed but not committed yet, because the group
// publishes its outcome.
func takeScheduled(ctx context.Context, g *group.Group, sch group.Schedule, now time.Time) error {
	err := g.CheckReplicating()
	if err == nil && sch.Consistent {
		err = g.CanFreeze()
	}
	if err != nil {
		return err
	}

	ctx, stopWaiting := context.WithCancel(ctx)
	defer stopWaiting()

	life := group.Lifetime{Keep: time.Duration(sch.ExpireSeconds) * time.Second, Schedule: sch.Name}
	sealed, patience := false, time.AfterFunc(commitPatience, stopWaiting)
	defer patience.Stop()

	_, err = g.MakePoint(ctx, sch.Name+now.UTC().Format(stampLayout), func(ctx context.Context, name string) (ident.Seq, error) {
		patience.Stop() // the hooks have their own time limit
		defer patience.Reset(commitPatience)

		end, err := g.Seal(ctx, name, sch.Consistent, life)
		if end == 0 {
			return 0, err
		}

		// The snapshot exists, so the schedule records it even after an error.
		recordErr := changeSchedules(g, func(list []group.Schedule) []group.Schedule {
			if i, found := indexOf(list, sch.Name); found {
				list[i].Since, list[i].Last = now.UTC(), name
			}
			return list
		})
		err = cmp.Or(err, recordErr)

		sealed = err == nil
		return end, err
	})

	if sealed && ctx.Err() != nil {
		return nil
	}
	return err
}

// changeSchedules durably replaces a group's schedules. change gets a copy.
func changeSchedules(g *group.Group, change func([]group.Schedule) []group.Schedule) error {
	return g.Record.Change(func(r *group.Record) { r.Schedules = change(slices.Clone(r.Schedules)) })
}

func indexOf(list []group.Schedule, name string) (int, bool) {
	return slices.BinarySearchFunc(list, name, func(s group.Schedule, name string) int { return strings.Compare(s.Name, name) })
}

func (s *Scheduler) describe(g *group.Group, sch group.Schedule) api.Schedule {
	out := api.Schedule{
		Group:       g.Name,
		Name:        sch.Name,
		ScheduleSet: sch.ScheduleSet,
		Last:        sch.Last,
		Error:       cmp.Or(s.failure(task{g.Name, scheduling, sch.Name}).err, sch.Error),
	}
	if times, err := parseSchedule(sch.ScheduleSet); err == nil {
		out.Next = times.Next(sch.Since)
	}
	return out
}

// Schedules implements admin.Schedules.
func (s *Scheduler) Schedules(groupName string) (out []api.Schedule, err error) {
	g, err := s.groups.Find(groupName)
	if err != nil {
		return nil, err
	}
	for _, sch := range g.Record.Get().Schedules {
		out = append(out, s.describe(g, sch))
	}
	return out, nil
}

// SetSchedule implements admin.Schedules.
func (s *Scheduler) SetSchedule(groupName, name string, in api.ScheduleSet) (api.Schedule, error) {
	g, err := s.groups.Find(groupName)
	if err != nil {
		return api.Schedule{}, err
	}
	if group.CheckPointName(name+stampLayout) != nil {
		return api.Schedule{}, fmt.Errorf("%w: schedule name %q: want a letter or digit, then up to 47 letters, digits, dots, dashes and underscores", api.ErrInvalid, name)
	}
	if _, err = parseSchedule(in); err == nil && in.Consistent {
		err = g.CanFreeze()
	}
	if err != nil {
		return api.Schedule{}, err
	}

	sch := group.Schedule{Name: name, ScheduleSet: in, Since: g.Proc.Clock.Now().UTC()}
	var full error
	err = changeSchedules(g, func(list []group.Schedule) []group.Schedule {
		switch i, found := indexOf(list, name); {
		case found:
			sch.Last = list[i].Last
			list[i] = sch
		case len(list) < schedulesMax:
			list = slices.Insert(list, i, sch)
		default:
			full = fmt.Errorf("%w: group %s already has %d schedules, which is the limit", api.ErrConflict, g.Name, len(list))
		}
		return list
	})
	if err = cmp.Or(full, err); err != nil {
		return api.Schedule{}, err
	}

	s.record(task{g.Name, scheduling, name}, nil)
	return s.describe(g, sch), nil
}

// DeleteSchedule implements admin.Schedules.
func (s *Scheduler) DeleteSchedule(groupName, name string) error {
	g, err := s.groups.Find(groupName)
	if err != nil {
		return err
	}
	if _, found := indexOf(g.Record.Get().Schedules, name); !found {
		return fmt.Errorf("%w: schedule %q of group %s", api.ErrNotFound, name, g.Name)
	}
	s.record(task{g.Name, scheduling, name}, nil)
	return changeSchedules(g, func(list []group.Schedule) []group.Schedule {
		return slices.DeleteFunc(list, func(s group.Schedule) bool { return s.Name == name })
	})
}
