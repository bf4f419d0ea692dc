package rpc

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"
)

const (
	// A request of up to smallBytes is one frame of HTTP/2, and never waits for admission.
	smallBytes = 16 << 10

	// Requests of up to shortBytes queue only behind each other, and not behind the packs of a large
	// epoch, which are longer even on a slow line.
	shortBytes = 512 << 10

	// A request is admitted when those before it have at most admissionWindow of sending left, or
	// admissionBytesMin.
	admissionWindow   = time.Second
	admissionBytesMin = 64 << 10

	// About as many bytes of headers go with a request and with a reply.
	requestHeaderBytes = 64
	replyHeaderBytes   = 128
)

// tickets counts the places in the order of requests.
var tickets atomic.Uint64

type ticketKey struct{}

// WithTicket returns a context whose calls take the present place in the order of requests, although
// they begin later or are repeated. The packs of an epoch thus cross the line in order, which lets
// an interrupted upload keep them.
func WithTicket(ctx context.Context) context.Context {
	return context.WithValue(ctx, ticketKey{}, tickets.Add(1))
}

// ticketOf returns the ticket of ctx, or a new one.
func ticketOf(ctx context.Context) uint64 {
	if ticket, ok := ctx.Value(ticketKey{}).(uint64); ok {
		return ticket
	}
	return tickets.Add(1)
}

// admission orders the requests of a lane, and divides the lane's bytes among their Traffics.
//
// HTTP/2 interleaves all requests that it has, so they would all finish at the end, and a broken
// connection would lose them all. Admitting them in order of arrival, and only as the measured rate
// requires, leaves one request of each length unfinished on a slow line, and still fills a fast one.
type admission struct {
	mu      sync.Mutex
	waiting []*transfer // in the order of their tickets
	active  []*transfer // admitted and not answered, in order of admission
	latest  *Traffic    // of the latest call; it is charged for bytes that belong to no call
	advance int64       // bytes that end has counted before noteWritten could assign them
	unread  int64       // received bytes that no call has claimed yet

	recent   float64 // the written bytes, decaying with the time constant admissionWindow
	recentAt time.Time
}

// transfer is one call on a lane.
type transfer struct {
	traffic  *Traffic
	lane     *lane
	ticket   uint64
	size     int64                   // of the request, with its headers
	abort    context.CancelCauseFunc // ends the call
	admitted chan struct{}

	written int64 // guarded by admission.mu
}

func (t *transfer) left() int64 { return t.size - t.written }

func (t *transfer) short() bool { return t.size <= shortBytes }

// messageBytes returns the encoded size of a request or reply.
func messageBytes(message any) int64 {
	switch m := message.(type) {
	case *PutPackRequest:
		return putHeadBytes + int64(len(m.Data))
	case *PackData:
		return int64(len(m.Data))
	case proto.Message:
		return int64(proto.Size(m))
	}
	return 0
}

// begin queues t. Its channel admitted is closed when the request may be sent. The caller must call
// end in any case.
func (a *admission) begin(t *transfer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting = append(a.waiting, t)
	slices.SortStableFunc(a.waiting, func(t, o *transfer) int { return cmp.Compare(t.ticket, o.ticket) })
	a.admitLocked()
}

// end removes t, and counts the bytes of its reply.
func (a *admission) end(t *transfer, answered bool, replyBytes int64) {
	a.mu.Lock()
	defer a.mu.Unlock()

	same := func(o *transfer) bool { return o == t }
	a.waiting = slices.DeleteFunc(a.waiting, same)
	a.active = slices.DeleteFunc(a.active, same)

	// An answered request was sent completely, even if later requests were charged for a part of it.
	if missing := t.left() - requestHeaderBytes; answered && missing > 0 {
		t.traffic.Sent.Add(uint64(missing))
		a.advance += missing
	}

	claimed := a.unread
	if len(a.active) > 0 {
		claimed = min(claimed, replyBytes+replyHeaderBytes)
	}
	a.unread -= claimed
	t.traffic.Received.Add(uint64(claimed))

	a.admitLocked()
}

func (a *admission) admitLocked() {
	if len(a.waiting) == 0 {
		return
	}

	var shortBacklog, longBacklog int64
	backlogOf := func(t *transfer) *int64 {
		if t.short() {
			return &shortBacklog
		}
		return &longBacklog
	}
	for _, t := range a.active {
		*backlogOf(t) += t.left()
	}

	window := max(admissionBytesMin, int64(a.recent))
	a.waiting = slices.DeleteFunc(a.waiting, func(t *transfer) bool {
		if t.size > smallBytes && *backlogOf(t) > window {
			return false
		}
		*backlogOf(t) += t.size
		a.active = append(a.active, t)
		a.latest = t.traffic
		close(t.admitted)
		return true
	})
}

func (a *admission) noteRead(n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unread += int64(n)
}

// noteWritten divides n written bytes equally among the unfinished requests, as HTTP/2 does.
func (a *admission) noteWritten(n int, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.recent = a.recent*math.Exp(-float64(now.Sub(a.recentAt))/float64(admissionWindow)) + float64(n)
	a.recentAt = now

	// The shortest go first, so that the part which they do not need is left for the others.
	unfinished := slices.DeleteFunc(slices.Clone(a.active), func(t *transfer) bool { return t.left() == 0 })
	slices.SortFunc(unfinished, func(t, o *transfer) int { return int(t.left() - o.left()) })

	rest := int64(n)
	for i, t := range unfinished {
		part := min(t.left(), rest/int64(len(unfinished)-i))
		t.written += part
		t.traffic.Sent.Add(uint64(part))
		rest -= part
	}

	repaid := min(rest, a.advance)
	a.advance -= repaid
	if a.latest != nil {
		a.latest.Sent.Add(uint64(rest - repaid))
	}

	a.admitLocked()
}

// progress returns the bytes of t that were written, and those of its request that were not.
func (a *admission) progress(t *transfer) (written, left int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return t.written, max(0, t.left()-requestHeaderBytes)
}
