package planservice

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// worker is one attempt to execute a run. It is the engine's planrun.Store and planrun.Site.
type worker struct {
	*Service
	record    *runRecord // as last saved; only the engine's calls of Save use it while the engine runs
	restarted []string   // as in the record
}

// execute continues a run from its current record.
func (s *Service) execute(ctx context.Context, name, id string) error {
	p, err := s.store.get(ctx, name)
	if errors.Is(err, api.ErrNotFound) {
		return errStopped
	} else if err != nil {
		return err
	}

	r := p.run(id)
	if r == nil || isDone(r) || r.State == api.RunWaiting { // this node's copy of Raft's state was outdated
		return nil
	}

	w := &worker{Service: s, record: r, restarted: r.Restarted}
	switch {
	case p.stopping(r) && r.State != api.RunCleaning:
		run := *r
		run.end(p.Stops[id], time.Now())
		err = w.Save(ctx, run.Run)
	case r.State == api.RunRunning:
		err = w.begin(ctx)
	}

	if err == nil {
		err = s.engine(w).Execute(ctx, w.record.Run)
	}
	return err
}

// begin does all that must precede the first machine. It can be repeated.
func (w *worker) begin(ctx context.Context) error {
	r := w.record
	w.proc.Event("info", r.Kind+".running", fmt.Sprintf("%s %s of plan %s is running", r.Kind, r.ID, r.Plan))

	if r.Kind == api.RunDrill || r.At != "" {
		if err := w.pin(ctx, r); err != nil {
			return err
		}
	}

	if r.Kind == api.RunFailover && !r.Fenced {
		if err := w.fence(ctx); err != nil {
			return err
		}
	}

	if r.Kind != api.RunDrill {
		w.endDrills(ctx, r)
	}
	return nil
}

func (w *worker) report(p api.Progress) {
	w.workers.change(w.record.ID, func(state *workerState) { state.step = p })
}

// Save implements planrun.Store.
func (w *worker) Save(ctx context.Context, run api.Run) error {
	next := *w.record
	next.Run = run
	if isDone(&next) {
		w.tidyAfter(ctx, &next) // first, so that whoever sees the finished run finds nothing left over
	}

	if run.Kind != api.RunDrill && (isDone(&next) || countStarted(run) > countStarted(w.record.Run)) {
		groups, _ := w.groups(ctx) // Service.maintain makes up for a failure
		w.recordDomains(ctx, &next, groups, isDone(&next))
	}

	if err := w.store.saveRun(ctx, &next); err != nil {
		return err
	}

	w.workers.change(run.ID, func(state *workerState) { state.failure = nil })
	if w.record.Result == "" && run.Result != "" {
		level := "info"
		if run.Result == api.ResultFailed {
			level = "error"
		}
		w.proc.Event(level, run.Kind+"."+run.Result, fmt.Sprintf("%s %s of plan %s: %s after %s", run.Kind, run.ID, run.Plan, run.Text(), api.Age(run.Duration().Seconds())))
	}

	w.record = &next
	return nil
}
