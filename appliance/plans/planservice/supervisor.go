package planservice

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/backoff"
)

const (
	tick       = time.Second
	retryDelay = 5 * time.Second // before a worker repeats what has failed
)

// workerSet has the goroutines that execute this node's runs. The zero value is ready, and it is
// safe for concurrent use.
type workerSet struct {
	running sync.WaitGroup

	mu   sync.Mutex
	byID map[string]*workerState
}

type workerState struct {
	cancel   context.CancelFunc
	stopping bool         // the run had its stop request when the worker started
	step     api.Progress // of work that the run's record does not show
	failure  error        // of the latest attempt
}

// state returns what the worker of a run is doing, and the error of its latest attempt.
func (ws *workerSet) state(id string) (api.Progress, error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w := ws.byID[id]; w != nil {
		return w.step, w.failure
	}
	return api.Progress{}, nil
}

func (ws *workerSet) change(id string, change func(*workerState)) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	change(ws.byID[id])
}

// match starts a worker for each wanted run that has none, and interrupts those whose run is gone
// or has a new stop request. wanted says for each ID whether the run is stopping. exited is called
// after a worker has left the set.
func (ws *workerSet) match(ctx context.Context, wanted map[string]bool, work func(ctx context.Context, id string), exited func()) {
	ws.mu.Lock()
	defer ws.mu.Unlock()

	for id, w := range ws.byID {
		if stopping, ok := wanted[id]; !ok || stopping && !w.stopping {
			w.cancel()
		}
	}

	for id, stopping := range wanted {
		if ws.byID[id] != nil {
			continue
		}
		if ws.byID == nil {
			ws.byID = map[string]*workerState{}
		}

		ctx, cancel := context.WithCancel(ctx)
		ws.byID[id] = &workerState{cancel: cancel, stopping: stopping}

		ws.running.Go(func() {
			defer exited()
			defer cancel()
			work(ctx, id)
			ws.mu.Lock()
			defer ws.mu.Unlock()
			delete(ws.byID, id)
		})
	}
}

// wakeUp asks the loop to look at the runs. It does not block.
func (s *Service) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// supervise keeps a worker for each unfinished run of this node, and limits the space of drills. It
// returns when ctx has ended and the workers have stopped.
func (s *Service) supervise(ctx context.Context) {
	defer s.workers.running.Wait()
	ticker := time.NewTicker(tick)
	defer ticker.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-s.wake:
		}

		all, err := s.store.cached()
		if err != nil || s.proc.Phase() != api.HealthOK {
			continue
		}

		wanted, planOf := map[string]bool{}, map[string]string{}
		for _, p := range all {
			for _, r := range p.runs {
				if r.Node != s.node() || isDone(r) || r.State == api.RunWaiting {
					continue
				}
				wanted[r.ID], planOf[r.ID] = p.stopping(r), p.name()
				if r.Kind == api.RunDrill && r.State != api.RunCleaning && !p.stopping(r) {
					if err := s.limitSpace(ctx, r); err != nil && ctx.Err() == nil {
						s.proc.Log.Warn("cannot limit the space of a drill", "drill", r.ID, "err", err)
					}
				}
			}
		}

		s.workers.match(ctx, wanted, func(ctx context.Context, id string) { s.work(ctx, planOf[id], id) }, s.wakeUp)
	}
}

// work executes a run until it is done or ctx ends.
func (s *Service) work(ctx context.Context, plan, id string) {
	for {
		err := s.execute(ctx, plan, id)
		if err == nil || ctx.Err() != nil || errors.Is(err, errStopped) {
			return
		}
		if _, before := s.workers.state(id); before == nil || before.Error() != err.Error() {
			s.proc.Event("warning", "run.interrupted", "run "+id+" of plan "+plan+" is interrupted, and will be resumed: "+err.Error())
		}
		s.workers.change(id, func(w *workerState) { w.failure = err })
		if backoff.Sleep(ctx, retryDelay) != nil {
			return
		}
	}
}
