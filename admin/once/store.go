package once

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	keptFor     = time.Hour
	keptMax     = 1000
	keyBytesMax = 255
	// BodyBytesMax is the size of the largest response that is stored.
	BodyBytesMax = 256 << 10
)

// Answer is a stored response.
type Answer struct {
	Status int
	Header http.Header
	Body   []byte
}

// call is the entry for one idempotency key.
type call struct {
	request [sha256.Size]byte
	at      time.Time
	answer  *Answer // nil while it runs
}

// Store holds responses by idempotency key. It is safe for concurrent use.
type Store struct {
	now func() time.Time
	mu  struct {
		sync.Mutex
		calls map[string]*call
	}
}

// New returns an empty store.
func New(now func() time.Time) *Store {
	s := &Store{now: now}
	s.mu.calls = make(map[string]*call)
	return s
}

// Begin looks up a caller's idempotency key. If the same request was made before, it returns the
// stored response. Otherwise it returns finish, which must be called once: with the response, or
// with nil if the call may be repeated. Begin returns api.ErrKeyReused if the key was used for a
// different request, and api.ErrConflict while the first call is running.
func (s *Store) Begin(caller, key string, request []byte) (earlier *Answer, finish func(*Answer), err error) {
	if err := checkKey(key); err != nil {
		return nil, nil, err
	}

	k, sum := caller+"\x00"+key, sha256.Sum256(request)
	s.mu.Lock()
	defer s.mu.Unlock()

	now := s.now()
	if c := s.mu.calls[k]; c != nil && (c.answer == nil || now.Sub(c.at) < keptFor) {
		switch {
		case c.request != sum:
			return nil, nil, fmt.Errorf("%w: %q", api.ErrKeyReused, key)
		case c.answer == nil:
			return nil, nil, fmt.Errorf("%w: the call with the idempotency key %q is still running", api.ErrConflict, key)
		}
		return c.answer, nil, nil
	}

	s.evictLocked(now)
	c := &call{request: sum, at: now}
	s.mu.calls[k] = c

	return nil, func(a *Answer) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if a == nil || len(a.Body) > BodyBytesMax {
			delete(s.mu.calls, k)
			return
		}
		c.answer, c.at = a, s.now()
	}, nil
}

func checkKey(key string) error {
	if key == "" || len(key) > keyBytesMax {
		return fmt.Errorf("%w: Idempotency-Key of %d bytes, want 1 to %d", api.ErrInvalid, len(key), keyBytesMax)
	}
	for _, c := range []byte(key) {
		if c < 0x20 || c > 0x7e {
			return fmt.Errorf("%w: Idempotency-Key %q: want printable ASCII", api.ErrInvalid, key)
		}
	}
	return nil
}

// evictLocked removes expired entries, and the oldest ones if there are too many. It keeps the
// entries of running calls.
func (s *Store) evictLocked(now time.Time) {
	if len(s.mu.calls) < keptMax {
		return
	}

	oldest := ""
	for k, c := range s.mu.calls {
		switch {
		case c.answer == nil:
		case now.Sub(c.at) >= keptFor:
			delete(s.mu.calls, k)
		case oldest == "" || c.at.Before(s.mu.calls[oldest].at):
			oldest = k
		}
	}

	if len(s.mu.calls) >= keptMax {
		delete(s.mu.calls, oldest)
	}
}
