package auth

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"sync"
	"time"
)

const (
	sessionIdle     = 12 * time.Hour     // a session expires after this time without use
	sessionLife     = 7 * 24 * time.Hour // maximum lifetime of a session
	externalLife    = 12 * time.Hour     // maximum lifetime after a login through an identity provider
	sessionsMax     = 10_000
	sessionsPerUser = 64 // limit per user; the oldest session is evicted
)

// session is one browser that has logged in.
type session struct {
	user     string
	role     Role // set for logins through an identity provider; a local user's role is in the store
	external bool
	made     time.Time
	used     time.Time
}

// Sessions holds the browser sessions, keyed by the SHA-256 of their cookie. The sessions survive a
// restart of the daemon's role within the process. It is safe for concurrent use.
type Sessions struct {
	mu struct {
		sync.Mutex
		byHash map[string]*session
	}
}

// NewSessions returns an empty table.
func NewSessions() *Sessions {
	s := &Sessions{}
	s.mu.byHash = make(map[string]*session)
	return s
}

// add starts a session. It returns the cookie and the keys of the sessions that it evicted.
func (s *Sessions) add(n session) (cookie string, ended []string) {
	cookie = rand.Text()
	s.mu.Lock()
	defer s.mu.Unlock()
	ended = s.evictLocked(n.user, n.made)
	s.mu.byHash[sum(cookie)] = &n
	return cookie, ended
}

// evictLocked removes expired sessions, and the oldest ones if there are too many. It returns their
// keys.
func (s *Sessions) evictLocked(user string, now time.Time) (dropped []string) {
	drop := func(h string) {
		delete(s.mu.byHash, h)
		dropped = append(dropped, sessionKey(h))
	}

	var own, oldest string
	count := 0
	older := func(a, b string) bool { return b == "" || s.mu.byHash[a].used.Before(s.mu.byHash[b].used) }
	for h, x := range s.mu.byHash {
		if x.ended(now) {
			drop(h)
			continue
		}

		if older(h, oldest) {
			oldest = h
		}

		if x.user == user {
			count++
			if older(h, own) {
				own = h
			}
		}
	}

	if count >= sessionsPerUser {
		drop(own)
	} else if len(s.mu.byHash) >= sessionsMax {
		drop(oldest)
	}

	return dropped
}

func (x *session) ended(now time.Time) bool {
	return now.Sub(x.used) > sessionIdle || now.After(x.end())
}

// end returns when the session expires regardless of use.
func (x *session) end() time.Time {
	if x.external {
		return x.made.Add(externalLife)
	}
	return x.made.Add(sessionLife)
}

// use returns the session of a cookie and notes that it was used.
func (s *Sessions) use(cookie string, now time.Time) (session, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	h := sum(cookie)
	x, ok := s.mu.byHash[h]
	if !ok {
		return session{}, false
	}

	if x.ended(now) {
		delete(s.mu.byHash, h)
		return session{}, false
	}

	x.used = now
	return *x, true
}

// remove ends the sessions for which drop returns true, and returns their keys.
func (s *Sessions) remove(drop func(key string, x *session) bool) (keys []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for h, x := range s.mu.byHash {
		if drop(sessionKey(h), x) {
			delete(s.mu.byHash, h)
			keys = append(keys, sessionKey(h))
		}
	}
	return keys
}

// csrfOf derives a session's CSRF token from its cookie with a one-way function.
func csrfOf(cookie string) string {
	m := hmac.New(sha256.New, []byte(cookie))
	m.Write([]byte("weir csrf"))
	return hex.EncodeToString(m.Sum(nil))
}
