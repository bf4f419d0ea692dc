package clones

import (
	"context"
	"errors"
	"sync"
)

// fills runs the filling of clones in the background, one of each at a time. Safe for concurrent use.
type fills struct {
	ctx    context.Context
	cancel context.CancelFunc

	mu      sync.Mutex
	joining sync.WaitGroup
	running map[string]bool
	failed  map[string]error // the latest fill of each, if it has failed
	closed  bool
}

func newFills() *fills {
	f := &fills{running: make(map[string]bool), failed: make(map[string]error)}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	return f
}

// begin runs fill unless one of the same clone runs.
func (f *fills) begin(name string, fill func(context.Context) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running[name] || f.closed {
		return
	}
	f.running[name] = true
	delete(f.failed, name)
	f.joining.Go(func() {
		err := fill(f.ctx)
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.running, name)
		if err != nil && !errors.Is(err, context.Canceled) {
			f.failed[name] = err
		}
	})
}

// state reports whether a clone is being filled, and why its latest fill has failed.
func (f *fills) state(name string) (running bool, failed error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.running[name], f.failed[name]
}

// close ends all fills; they go on where they were when they are begun again.
func (f *fills) close() error {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.cancel()
	f.joining.Wait()
	return nil
}
