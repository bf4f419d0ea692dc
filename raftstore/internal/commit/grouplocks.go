package commit

import (
	"sync"

	"github.com/weirstor/weir/intercept/ident"
)

// groupLocks is a lock for each group. The zero value is ready.
type groupLocks struct {
	mu    sync.Mutex
	locks map[ident.GroupID]*groupLock // those that somebody has or waits for
}

type groupLock struct {
	sync.Mutex
	users int
}

// lock waits for the group's lock, and returns what gives it back.
func (l *groupLocks) lock(g ident.GroupID) (unlock func()) {
	l.mu.Lock()
	if l.locks == nil {
		l.locks = map[ident.GroupID]*groupLock{}
	}
	one := l.locks[g]
	if one == nil {
		one = &groupLock{}
		l.locks[g] = one
	}
	one.users++
	l.mu.Unlock()
	one.Lock()
	return func() {
		one.Unlock()
		l.mu.Lock()
		defer l.mu.Unlock()
		if one.users--; one.users == 0 {
			delete(l.locks, g)
		}
	}
}
