package rpc

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/replicate/dial"
	"github.com/weirstor/weir/replicate/fair"
)

// Traffic is one group's use of a Line. It counts the bytes of the group's calls, including HTTP/2
// framing but not TLS overhead. Groups that call at the same time divide the framing among
// them only roughly. It is safe for concurrent use.
type Traffic struct {
	Sent     atomic.Uint64 // bytes
	Received atomic.Uint64 // bytes
	Limit    Limit         // the group's own limit

	// Common, if not nil, replaces Limit with a limit that is shared with other Traffics. Change it
	// with SetCommon.
	Common atomic.Pointer[Limit]

	priority  atomic.Pointer[func() fair.Priority]
	transfers sync.Map // set of *transfer
}

// errRerouted ends an attempt whose request must continue on another lane.
var errRerouted = errors.New("the group's limit or priority has changed")

// SetCommon changes Common. A long request that is being sent under the other limit starts again.
func (t *Traffic) SetCommon(common *Limit) {
	if t.Common.Swap(common) == common {
		return
	}
	for call := range t.calls {
		if _, left := call.lane.admission.progress(call); left > 0 && call.size > smallBytes {
			call.abort(errRerouted)
		}
	}
}

// SetPriority sets the function that returns the group's present priority. Without one, the group
// has the default weight, and its data goes before bulk data.
func (t *Traffic) SetPriority(priority func() fair.Priority) { t.priority.Store(&priority) }

func (t *Traffic) currentPriority() fair.Priority {
	if priority := t.priority.Load(); priority != nil {
		return (*priority)()
	}
	return fair.Priority{Weight: fair.DefaultWeight, Favoured: true}
}

func (t *Traffic) calls(yield func(*transfer) bool) {
	t.transfers.Range(func(call, _ any) bool { return yield(call.(*transfer)) })
}

// Waiting reports whether a request is waiting for the line, or is being sent.
func (t *Traffic) Waiting() bool { return t.unwritten() > 0 }

// Queued returns the bytes of requests that have not yet reached the peer.
func (t *Traffic) Queued() int64 { return t.unwritten() + t.unacknowledged() }

func (t *Traffic) unwritten() (sum int64) {
	for call := range t.calls {
		_, left := call.lane.admission.progress(call)
		sum += left
	}
	return sum
}

// unacknowledged returns the bytes that were written to the kernel but have not yet reached the peer.
func (t *Traffic) unacknowledged() (sum int64) {
	written := make(map[*lane]int64)
	for call := range t.calls {
		n, _ := call.lane.admission.progress(call)
		written[call.lane] += n
	}

	for lane, n := range written {
		if conn := lane.conn.Load(); conn != nil {
			sum += min(n, dial.Unacknowledged(conn.socket))
		}
	}
	return sum
}

// Delivered returns the total bytes that have reached the peer.
func (t *Traffic) Delivered() int64 { return int64(t.Sent.Load()) - t.unacknowledged() }

// Limited reports whether t.Limit is in effect, meaning that it is set and Common is nil.
func (t *Traffic) Limited() bool { return t.Common.Load() == nil && t.Limit.limited() }

func (t *Traffic) limit() *Limit { return cmp.Or(t.Common.Load(), &t.Limit) }

// laneFor selects the lane for a request of the given size. t may be nil.
func (t *Traffic) laneFor(addr string, size int64) laneKey {
	if t == nil {
		return laneKey{addr: addr}
	}

	key := laneKey{addr: addr, limit: t.limit()}
	key.own = key.limit == &t.Limit
	key.bulk = t.isBulk(size)
	return key
}

// isBulk reports whether a request of the given size belongs on the lane for bulk data at present.
func (t *Traffic) isBulk(size int64) bool {
	return size > smallBytes && !t.Limited() && !t.currentPriority().Favoured
}

// send waits until l admits a request of the given size, and then makes the call, which fills in
// reply. abort cancels ctx; if it is nil, the request cannot move to another lane. t may be nil.
func (t *Traffic) send(ctx context.Context, abort context.CancelCauseFunc, l *lane, size int64, reply any, call func() error) error {
	if t == nil {
		return call()
	}

	sending := &transfer{
		traffic:  t,
		lane:     l,
		ticket:   ticketOf(ctx),
		weight:   t.currentPriority().Weight,
		size:     size + requestHeaderBytes,
		abort:    abort,
		admitted: make(chan struct{}),
	}
	t.transfers.Store(sending, nil)
	defer t.transfers.Delete(sending)

	l.admission.begin(sending)
	select {
	case <-sending.admitted:
	case <-ctx.Done(): // gRPC then fails at once, with its usual error
	}

	// The group's priority may have changed while the request was waiting.
	if abort != nil && t.isBulk(size) != l.bulk {
		l.admission.end(sending, false, 0)
		return errRerouted
	}

	err := call()
	l.admission.end(sending, err == nil, messageBytes(reply))
	if err != nil && size > smallBytes {
		written, _ := l.admission.progress(sending)
		noteLost(ctx, written)
	}
	return err
}
