package ingest

import (
	"context"
	"sync"
	"sync/atomic"
)

// workerPool is goroutines that help with large points, so that one group can use all cores. The Set owns them. Nobody waits for one to be
// free: who asks works too. The nil crew has none.
type workerPool struct {
	size int // the one who asks included
	jobs chan func()
}

// serve is one of the goroutines. It ends with ctx.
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
