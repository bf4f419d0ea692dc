package ingest

import (
	"context"
	"sync"
	"sync/atomic"
)

// workerPool lets one large point use all cores. A caller never waits for a free goroutine, because it does a share of the work
// itself. A nil pool has no goroutines.
type workerPool struct {
	size int // includes the caller
	jobs chan func()
}

// serve runs jobs until ctx ends.
func (c *workerPool) serve(ctx context.Context) {
	for {
		select {
		case job := <-c.jobs:
			job()
		case <-ctx.Done():
			return
		}
	}
}

// Size implements codec.Parallel.
func (c *workerPool) Size() int {
	if c == nil {
		return 1
	}
	return c.size
}

// Each implements codec.Parallel.
func (c *workerPool) Each(n int, f func(i int)) {
	var next atomic.Int64
	var calls sync.WaitGroup
	calls.Add(n)
	job := func() {
		for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
			f(i)
			calls.Done()
		}
	}
	for range min(n, c.Size()) - 1 {
		select {
		case c.jobs <- job:
		default:
		}
	}
	job()
	calls.Wait()
}
