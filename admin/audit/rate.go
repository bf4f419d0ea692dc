package audit

import (
	"sync"
	"time"
)

// allowancesMax bounds the callers that a Rate remembers.
const allowancesMax = 4096

// Rate is a token bucket for each caller, which allows Burst at once and Each per second after that. Without it, anybody who may
// make changes could push other people's entries out of the log. It is safe for concurrent use.
type Rate struct {
	Burst, Each float64
	Now         func() time.Time // required

	mu struct {
		sync.Mutex
		by map[string]allowance
	}
}

// allowance is a caller's remaining tokens at a given time.
type allowance struct {
	left float64
	at   time.Time
}

// Take takes n tokens from a caller and returns 0. If the caller has too few, it takes none and returns the time to wait.
func (r *Rate) Take(caller string, n float64) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.Now()
	b, ok := r.mu.by[caller]
	if !ok {
		r.evictLocked(now)
		b = allowance{r.Burst, now}
	}
	b = r.filled(b, now)
	wait := time.Duration(0)
	if b.left < n {
		wait = time.Duration((n - b.left) / r.Each * float64(time.Second))
	} else {
		b.left -= n
	}
	r.mu.by[caller] = b
	return wait
}

func (r *Rate) filled(b allowance, now time.Time) allowance {
	return allowance{min(r.Burst, b.left+max(now.Sub(b.at), 0).Seconds()*r.Each), now}
}

// evictLocked forgets the callers whose buckets are full, or all callers if there are none. That is safe because only admins can
// create callers.
func (r *Rate) evictLocked(now time.Time) {
	if r.mu.by == nil {
		r.mu.by = make(map[string]allowance)
	}
	if len(r.mu.by) < allowancesMax {
		return
	}
	for k, b := range r.mu.by {
		if r.filled(b, now).left >= r.Burst {
			delete(r.mu.by, k)
		}
	}
	if len(r.mu.by) >= allowancesMax {
		clear(r.mu.by)
	}
}
