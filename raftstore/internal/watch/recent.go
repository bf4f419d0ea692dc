package watch

import (
	"sync/atomic"
	"time"
)

// A result is reused for this long for each item of its list, and at most for the interval at which
// callers poll.
const (
	reusePerItem = 2500 * time.Microsecond
	reuseMax     = time.Second
)

// Recent lets watching callers share the result of asking all nodes for a list. Without it, the
// work of each node would grow with the number of callers times the length of the list. The result
// for a short list is hardly ever reused. The zero value is ready and safe for concurrent use.
type Recent[T any] struct {
	last atomic.Pointer[result[T]]
}

type result[T any] struct {
	value T
	asked time.Time
}

// Get returns a recent result for a list of the given length, or calls ask. It keeps the result
// only if ask reports it as complete. Callers must not modify the result.
func (r *Recent[T]) Get(now time.Time, items int, ask func() (value T, complete bool)) T {
	if last := r.last.Load(); last != nil && now.Sub(last.asked) < min(time.Duration(items)*reusePerItem, reuseMax) {
		return last.value
	}
	value, complete := ask()
	if complete {
		r.last.Store(&result[T]{value, now})
	}
	return value
}
