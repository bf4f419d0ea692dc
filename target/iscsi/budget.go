package iscsi

import (
	"sync"
	"sync/atomic"
)

// budget shares buffer memory among the tasks of a connection, in arrival order. It covers data-in
// and solicited data-out. A task that does not fit waits. Unsolicited data is not counted, because
// the command window bounds it. A task that has been granted memory therefore needs nothing else to
// finish and release it, which rules out deadlock.
//
// Invariant: used is the sum of the tasks' grants. It exceeds the limit only if the limit has just
// been lowered, or if a single task is larger than the limit.
type budget struct {
	limit *atomic.Int64 // bytes; changes with the number of sessions

	mu      sync.Mutex
	used    int64
	waiting []*task
}

// acquire reserves t.wants bytes for t and reports whether it succeeded. Otherwise t is queued, and
// a later release returns it.
func (b *budget) acquire(t *task) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) == 0 && b.fitsLocked(t) {
		b.grantLocked(t)
		return true
	}
	b.waiting = append(b.waiting, t)
	return false
}

func (b *budget) fitsLocked(t *task) bool { return b.used == 0 || b.used+t.wants <= b.limit.Load() }

func (b *budget) grantLocked(t *task) {
	b.used += t.wants
	t.granted += t.wants
	t.wants = 0
}

// release frees n bytes. If the oldest waiting task now fits, release grants it its memory and
// returns it. The caller must then call release(0) repeatedly until it returns nil.
func (b *budget) release(n int64) *task {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= n
	if len(b.waiting) == 0 || !b.fitsLocked(b.waiting[0]) {
		return nil
	}
	t := b.waiting[0]
	b.waiting[0] = nil
	b.waiting = b.waiting[1:]
	b.grantLocked(t)
	return t
}

// forget removes a waiting task and reports whether it was waiting.
func (b *budget) forget(t *task) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, w := range b.waiting {
		if w == t {
			b.waiting = append(b.waiting[:i], b.waiting[i+1:]...)
			return true
		}
	}
	return false
}

// shareMin is the minimum memory of a session, in bytes. It equals the optimal transfer length in
// the Block Limits VPD page.
const shareMin = 1 << 20

// shareOf returns the memory that each of n sessions may use: an equal share of MemoryTotal, so
// that no session can starve another, but at least shareMin and at most Memory.
func (o *Options) shareOf(n int) int64 {
	return min(o.Memory, max(shareMin, o.MemoryTotal/int64(max(n, 1))))
}
