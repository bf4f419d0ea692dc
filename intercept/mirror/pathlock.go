package mirror

import (
	"slices"
	"sync"
)

// pathLocks orders the operations on names, so that both machines apply dependent operations in the
// same order. Operations on unrelated paths run concurrently: the slow removal of a large file does
// not delay the creation of a log segment.
//
// Locks are granted in the order of the requests, so a goroutine must not request a lock while it
// holds one.
type pathLocks struct {
	mu       sync.Mutex
	unlocked sync.Cond
	queue    []*pathLock // held and waiting
}

// pathLock is a lock on some paths. An exclusive lock changes their meaning, and so covers
// everything below them. A shared lock only keeps their meaning from changing.
type pathLock struct {
	owner     *pathLocks
	paths     []string
	exclusive bool
}

func (p *pathLocks) shared(rel string) *pathLock { return p.lock(&pathLock{p, []string{rel}, false}) }

func (p *pathLocks) exclusive(rels ...string) *pathLock { return p.lock(&pathLock{p, rels, true}) }

func (p *pathLocks) lock(l *pathLock) *pathLock {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queue = append(p.queue, l)
	for slices.ContainsFunc(p.queue[:slices.Index(p.queue, l)], func(o *pathLock) bool { return l.covers(o) || o.covers(l) }) {
		p.unlocked.Wait()
	}
	return l
}

func (l *pathLock) covers(other *pathLock) bool {
	return l.exclusive && slices.ContainsFunc(l.paths, func(dir string) bool {
		return slices.ContainsFunc(other.paths, func(rel string) bool { return within(rel, dir) })
	})
}

func (l *pathLock) unlock() {
	p := l.owner
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.queue, l)
	p.queue = slices.Delete(p.queue, i, i+1)
	p.unlocked.Broadcast()
}
