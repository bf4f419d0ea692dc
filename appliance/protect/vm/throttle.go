package vm

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/weirstor/weir/target/backoff"
)

const (
	depthMax = 8    // reads in flight
	depthMin = 0.25 // one read at a time, for a quarter of the time

	readsPerSample = 8
	queueDelayMax  = 10 * time.Millisecond // that is tolerated beyond the usual variation of the latency
	baseMemory     = 5 * time.Minute       // after about this time, a higher latency counts as the storage's normal one
)

// throttle lets the scan of a disk use the capacity that its storage can spare. The scan's reads
// wait in the same queues as the requests of the guests, so their latency shows the delay for both.
// As in LEDBAT (RFC 6817), the depth grows while the latency stays near the lowest one seen, and
// halves otherwise. It is safe for concurrent use.
type throttle struct {
	inFlight *semaphore.Weighted // a read takes 1/depth of shares

	mu        sync.Mutex
	depth     float64
	latencies []time.Duration // since the depth was last adjusted
	adjusted  time.Time
	base      time.Duration // the latency without a queue
}

const shares = 1 << 10

func newThrottle() *throttle { return &throttle{inFlight: semaphore.NewWeighted(shares), depth: 1} }

// do calls read when the storage can take it.
func (t *throttle) do(ctx context.Context, read func() error) error {
	t.mu.Lock()
	depth := t.depth
	t.mu.Unlock()

	share := int64(shares / max(depth, 1))
	if err := t.inFlight.Acquire(ctx, share); err != nil {
		return err
	}
	defer t.inFlight.Release(share)

	began := time.Now()
	if err := read(); err != nil {
		return err
	}

	latency := time.Since(began)
	if t.observe(depth, latency); depth >= 1 {
		return nil
	}
	return backoff.Sleep(ctx, min(time.Duration(float64(latency)*(1/depth-1)), time.Second))
}

// observe records the latency of a read that was admitted at a depth.
func (t *throttle) observe(depth float64, latency time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if depth != t.depth {
		return
	}
	if t.latencies = append(t.latencies, latency); len(t.latencies) < readsPerSample {
		return
	}

	slices.Sort(t.latencies)
	median := t.latencies[readsPerSample/2]
	if t.adjusted.IsZero() || median < t.base {
		t.base = median
	} else if depth <= 1 { // the base may stem from cached data; a greater depth would add the scan's own queue to it
		t.base += time.Duration(float64(median-t.base) * min(time.Since(t.adjusted).Seconds()/baseMemory.Seconds(), 1))
	}

	t.latencies, t.adjusted = t.latencies[:0], time.Now()
	if median > t.base+t.base/4+queueDelayMax {
		t.depth = max(depth/2, depthMin)
	} else {
		t.depth = min(2*depth, depthMax)
	}
}

// throttledExport reads through a throttle. Holes cost nothing.
type throttledExport struct {
	export
	admit func(read func() error) error
}

func (e throttledExport) ReadAt(p []byte, off int64) (int, error) {
	if err := e.admit(func() error { return e.Client.ReadAt(p, off) }); err != nil {
		return 0, err
	}
	return len(p), nil
}
