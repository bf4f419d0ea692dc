package planrun

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// barrierLimit keeps a machine whose start hangs from holding up the others.
const barrierLimit = 15 * time.Second

// barrier holds the machines of a step paused until all of them have their QEMU processes. They
// then boot together, and those that were created first do not slow down the creation of the
// others.
type barrier struct {
	missing atomic.Int64
	open    chan struct{}
}

func newBarrier(machines int) *barrier {
	b := &barrier{open: make(chan struct{})}
	b.missing.Store(int64(machines))
	return b
}

// member returns the function with which one machine reports that the others need not wait for it.
// Further calls do nothing.
func (b *barrier) member() (arrive func()) {
	return sync.OnceFunc(func() {
		if b.missing.Add(-1) == 0 {
			close(b.open)
		}
	})
}

// wait returns when all machines have arrived, barrierLimit has passed, or ctx has ended.
func (b *barrier) wait(ctx context.Context) {
	select {
	case <-b.open:
	case <-time.After(barrierLimit):
	case <-ctx.Done():
	}
}
