package admin

import (
	"context"
	"fmt"
	"sync"

	"github.com/weirstor/weir/admin/api"
)

// keyedMutex is a mutex for each name. The zero value is ready to use.
type keyedMutex struct {
	mu     sync.Mutex
	byName map[string]*keyedMutexEntry // the names that are held or waited for
}

type keyedMutexEntry struct {
	taken chan struct{}
	users int
}

func (t *keyedMutex) lock(ctx context.Context, name string) (done func(), err error) {
	one := t.count(name, 1)
	select {
	case one.taken <- struct{}{}:
		return func() { <-one.taken; t.count(name, -1) }, nil
	case <-ctx.Done():
		t.count(name, -1)
		return nil, fmt.Errorf("%w: another change is in progress: %w", api.ErrUnavailable, ctx.Err())
	}
}

func (t *keyedMutex) count(name string, users int) *keyedMutexEntry {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.byName == nil {
		t.byName = map[string]*keyedMutexEntry{}
	}

	one := t.byName[name]
	if one == nil {
		one = &keyedMutexEntry{taken: make(chan struct{}, 1)}
		t.byName[name] = one
	}

	if one.users += users; one.users == 0 {
		delete(t.byName, name)
	}
	return one
}
