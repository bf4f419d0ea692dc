package auth

import (
	"context"
	"sync"
)

func sessionKey(hash string) string { return "session " + hash }
func tokenKey(id string) string     { return "token " + id }
func userKey(name string) string    { return "user " + name }

// streams tracks running requests by the keys of their callers, so that revoking a caller cancels
// them. It is safe for concurrent use.
type streams struct {
	mu struct {
		sync.Mutex
		byKey map[string]map[*context.CancelFunc]struct{}
	}
}

// add registers a request under each of keys, unless one key already has most requests. done
// unregisters it.
func (s *streams) add(cancel context.CancelFunc, most int, keys ...string) (done func(), ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, k := range keys {
		if len(s.mu.byKey[k]) >= most {
			return nil, false
		}
	}

	if s.mu.byKey == nil {
		s.mu.byKey = make(map[string]map[*context.CancelFunc]struct{})
	}

	for _, k := range keys {
		if s.mu.byKey[k] == nil {
			s.mu.byKey[k] = make(map[*context.CancelFunc]struct{})
		}
		s.mu.byKey[k][&cancel] = struct{}{}
	}

	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, k := range keys {
			delete(s.mu.byKey[k], &cancel)
			if len(s.mu.byKey[k]) == 0 {
				delete(s.mu.byKey, k)
			}
		}
	}, true
}

// end cancels the requests that are registered under any of keys.
func (s *streams) end(keys ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range keys {
		for cancel := range s.mu.byKey[k] {
			(*cancel)()
		}
	}
}
