package readahead

import (
	"context"
	"math"
	"time"
)

const (
	// A Window holds what arrives within its horizon, which is horizonBase and horizonTrips round
	// trips. That is several times what the line holds, because content may be compressed, a request
	// may take several calls, and replies that share a connection tend to end together.
	horizonBase  = 2 * time.Second
	horizonTrips = 3

	// requestsMin keeps the disk, the line and the node busy at the same time.
	requestsMin = 4

	// windowBytesMax also bounds the replies that a node holds for one transfer.
	windowBytesMax = 64 << 20
)

// Window limits the requests of one transfer that are in flight.
type Window struct {
	pool     *Pool
	received func() int64  // the transfer's total on the line
	freed    chan struct{} // wakes Acquire

	// The following fields are guarded by pool.mu.
	held    int64 // bytes in flight
	counted int64 // the latest result of received

	// The bytes that have recently arrived, before and after compression. Both decay with the
	// horizon as their time constant.
	content, wire float64
	decayedAt     time.Time
}

// NewWindow returns the Window for a transfer. received returns the bytes that the transfer has
// received from the line so far.
func (p *Pool) NewWindow(received func() int64) *Window {
	return &Window{pool: p, received: received, freed: make(chan struct{}, 1), counted: received()}
}

// Acquire waits until a request of n bytes may begin. The caller calls release when it no longer
// holds the request's content. Calls of Acquire must not overlap.
func (w *Window) Acquire(ctx context.Context, n int64) (release func(), _ error) {
	for ctx.Err() == nil {
		if release, ok := w.TryAcquire(n); ok {
			return release, nil
		}

		select {
		case <-w.freed:
		case <-ctx.Done():
		}
	}
	return nil, ctx.Err()
}

// TryAcquire is like Acquire, but does not wait. It always admits the only request in flight.
func (w *Window) TryAcquire(n int64) (release func(), ok bool) {
	p := w.pool
	p.mu.Lock()
	defer p.mu.Unlock()

	fits := w.held+n <= w.limitLocked(n) && p.evictLocked(n)
	if !fits && w.held > 0 {
		return nil, false
	}

	w.held += n
	p.mu.used += n
	began := time.Now()
	return func() { w.release(n, began) }, true
}

func (w *Window) release(n int64, began time.Time) {
	w.pool.mu.Lock()
	w.held -= n
	w.pool.mu.used -= n
	w.noteArrivalLocked(n, began)
	w.pool.mu.Unlock()

	select {
	case w.freed <- struct{}{}:
	default:
	}
}

// noteArrivalLocked records the end of a request for n bytes.
func (w *Window) noteArrivalLocked(n int64, began time.Time) {
	horizon := w.decayLocked()
	total := w.received()

	// Of a slow reply, only a part has arrived within the horizon.
	recent := min(1, float64(horizon)/float64(max(time.Since(began), 1)))
	w.content += recent * float64(n)
	w.wire += recent * float64(min(n, total-w.counted))
	w.counted = total
}

// decayLocked brings the recent bytes up to date, and returns the horizon.
func (w *Window) decayLocked() time.Duration {
	now := time.Now()
	horizon := horizonBase + horizonTrips*w.pool.roundTrip()

	left := math.Exp(-float64(now.Sub(w.decayedAt)) / float64(horizon))
	w.content *= left
	w.wire *= left
	w.decayedAt = now
	return horizon
}

// limitLocked returns the bytes that may be in flight, in requests of the given size.
//
// Content that is highly compressed, or is found locally, says nothing about the line. It can only
// double the smallest window, or the next incompressible part would time out on a slow line.
func (w *Window) limitLocked(request int64) int64 {
	horizon := w.decayLocked()
	least := requestsMin * request
	limit := least + max(int64(w.wire), min(int64(w.content), least))
	return min(limit, windowBytesMax, w.pool.shareLocked(w, horizon))
}

// The sizes of the requests of a Reader, in bytes.
const (
	requestBytesMin = 256 << 10
	requestBytesMax = 4 << 20 // the most that a node accepts
)

// requestBytesLocked returns a size of requests with which about a dozen fill the window. Small ones
// suit a slow line, and large ones compress better and cost less.
func (w *Window) requestBytesLocked() int64 {
	w.decayLocked()
	recent := max(w.wire, min(w.content, 2*requestBytesMax))
	return min(max(int64(recent)/(2*requestsMin), requestBytesMin), requestBytesMax)
}
