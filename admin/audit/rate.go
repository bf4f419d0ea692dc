package audit

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// allowancesMax bounds the callers that a Rate remembers.
const allowancesMax = 4096

// Rate is a token bucket for each caller, which allows Burst at once and Each per second after
// that. Without it, anybody who may make changes could push other people's entries out of the log.
// It is safe for concurrent use.
type Rate struct {
	Burst, Each float64
	Now         func() time.Time // required

	mu struct {
		sync.Mutex
		by map[string]*rate.Limiter
	}
}

// Take takes n tokens from a caller and returns 0. If the caller has too few, it takes none and
// returns the time to wait.
func (r *Rate) Take(caller string, n float64) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()

	now := r.Now()
	b, ok := r.mu.by[caller]
	if !ok {
		r.evictLocked(now)
		b = rate.NewLimiter(rate.Limit(r.Each), int(r.Burst))
		r.mu.by[caller] = b
	}

	if b.AllowN(now, int(n)) {
		return 0
	}
	return time.Duration((n - b.TokensAt(now)) / r.Each * float64(time.Second))
}

// evictLocked forgets the callers whose buckets are full, or all callers if there are none. That is
// safe because only admins can create callers.
func (r *Rate) evictLocked(now time.Time) {
	if r.mu.by == nil {
		r.mu.by = make(map[string]*rate.Limiter)
	}
	if len(r.mu.by) < allowancesMax {
		return
	}

	for k, b := range r.mu.by {
		if b.TokensAt(now) >= r.Burst {
			delete(r.mu.by, k)
		}
	}

	if len(r.mu.by) >= allowancesMax {
		clear(r.mu.by)
	}
}
