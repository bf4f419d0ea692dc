package nbd

import (
	"errors"
	"sync"
	"sync/atomic"
)

// errBroken is returned to a goroutine that waits for memory when the connection ends.
var errBroken = errors.New("connection is broken")

// ownMin and ownMax bound a connection's private share of Options.TotalBytes, in bytes.
const (
	ownMin = 1 << 20
	ownMax = 16 << 20
)

// pool is the shared memory allowance for requests that exceed a connection's private share: very
// large reads, and deep queues of large reads. A connection that holds pool memory can delay others
// that need the pool, but never affects their private shares.
type pool struct {
	own atomic.Int64 // size of each connection's private share; depends on the number of connections

	mu      sync.Mutex
	free    int64
	waiting map[*budget]struct{}
}

func newPool(free int64) *pool {
	p := &pool{free: free, waiting: make(map[*budget]struct{})}
	p.share(1, free)
	return p
}

// share divides total among n connections.
func (p *pool) share(n int, total int64) {
	p.own.Store(min(ownMax, max(ownMin, total/int64(max(n, 1)))))
}

// take reserves n bytes. If they are not available, it registers b to be woken and returns false.
func (p *pool) take(b *budget, n int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.free < n {
		p.waiting[b] = struct{}{}
		return false
	}
	p.free -= n
	return true
}

func (p *pool) give(n int64) {
	p.mu.Lock()
	p.free += n
	var waiting map[*budget]struct{}
	if len(p.waiting) > 0 {
		waiting, p.waiting = p.waiting, make(map[*budget]struct{})
	}
	p.mu.Unlock()
	for b := range waiting {
		b.wake()
	}
}

func (p *pool) forget(b *budget) {
	p.mu.Lock()
	delete(p.waiting, b)
	p.mu.Unlock()
}

// budget limits the bytes in flight on one connection and, through the pool, on all connections.
//
// Invariant: own + pooled is the sum of the outstanding grants and does not exceed most.
type budget struct {
	pool *pool
	most int64

	mu     sync.Mutex
	freed  sync.Cond
	own    int64
	pooled int64
	broken bool
}

// grant is memory taken from a budget.
type grant struct {
	n      int64
	pooled bool
}

func (b *budget) init(p *pool, most int64) {
	b.pool, b.most = p, most
	b.freed.L = &b.mu
}

// acquire blocks until it can reserve n bytes or the budget is closed. n must not exceed b.most.
func (b *budget) acquire(n int64) (grant, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for !b.broken {
		if g, ok := b.tryLocked(n); ok {
			return g, nil
		}
		b.freed.Wait()
	}
	return grant{}, errBroken
}

// tryAcquire takes n bytes if they are free.
func (b *budget) tryAcquire(n int64) (grant, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.tryLocked(n)
}

func (b *budget) tryLocked(n int64) (grant, bool) {
	switch {
	case b.own+b.pooled+n > b.most:
		return grant{}, false
	case b.own+n <= b.pool.own.Load():
		b.own += n
		return grant{n: n}, true
	case b.pool.take(b, n):
		b.pooled += n
		return grant{n: n, pooled: true}, true
	}
	return grant{}, false
}

// release returns g to the budget. Releasing the zero grant has no effect.
func (b *budget) release(g grant) {
	b.mu.Lock()
	if g.pooled {
		b.pooled -= g.n
	} else {
		b.own -= g.n
	}
	b.freed.Broadcast()
	b.mu.Unlock()
	if g.pooled {
		b.pool.give(g.n)
	}
}

func (b *budget) wake() {
	b.mu.Lock()
	b.freed.Broadcast()
	b.mu.Unlock()
}

// close makes all current and future acquire calls fail.
func (b *budget) close() {
	b.mu.Lock()
	b.broken = true
	b.freed.Broadcast()
	b.mu.Unlock()
	b.pool.forget(b)
}
