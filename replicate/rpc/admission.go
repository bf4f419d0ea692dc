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

	"github.com/weirstor/weir/replicate/fair"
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

	// A group that has used less than its share may go before the others for idleCredit of virtual
	// time, which is 4 MiB at the default weight. A little data thus passes any number of backlogs.
	idleCredit = 4 << 20 / float64(fair.DefaultWeight)

	// About as many bytes of headers go with a request and with a reply.
	requestHeaderBytes = 64
	replyHeaderBytes   = 128
)

// tickets counts the places in the order of requests.
var tickets atomic.Uint64

type ticketKey struct{}

// WithTicket returns a context whose calls take the present place among the requests of their
// group, although they begin later or are repeated. The packs of an epoch thus cross the line in
// order, which lets an interrupted upload keep them.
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

// admission decides which request a lane sends next, and divides the lane's bytes among the Traffics.
//
// HTTP/2 interleaves all requests that it has, so they would all finish at the end, and a broken
// connection would lose them all. Admitting them only as the measured rate requires leaves few
// requests unfinished on a slow line, and still fills a fast one.
//
// The order is that of weighted fair queueing. Each group has a virtual clock, which a request
// advances by its size divided by the group's weight. The request that would finish first in virtual
// time goes next. It waits only for the admitted requests that finish before it, and shares the
// connection with the others, which no further ones join meanwhile. The requests of one group go in
// the order of their tickets.
type admission struct {
	mu     sync.Mutex
	now    float64              // virtual time: the latest start of an admitted request
	clocks map[*Traffic]float64 // of the groups that have used the lane since it was idle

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
	weight   float64                 // of its group
	size     int64                   // of the request, with its headers
	abort    context.CancelCauseFunc // ends the call
	admitted chan struct{}

	// Guarded by admission.mu:
	written  int64
	finish   float64 // in virtual time; set at the admission
	overtook bool    // it was admitted although the lane had enough to send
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

	// A group that waits keeps its clock, so that it gets its share however low its weight is.
	if a.clocks == nil {
		a.clocks = make(map[*Traffic]float64)
	}
	if !slices.ContainsFunc(a.waiting, func(o *transfer) bool { return o.traffic == t.traffic }) {
		a.clocks[t.traffic] = max(a.clocks[t.traffic], a.now-idleCredit)
	}

	a.waiting = append(a.waiting, t)
	slices.SortStableFunc(a.waiting, func(t, o *transfer) int { return cmp.Compare(t.ticket, o.ticket) })
	if t.size <= smallBytes {
		a.startLocked(t)
	}
	a.admitLocked()
}

// end removes t, and counts the bytes of its reply.
func (a *admission) end(t *transfer, answered bool, replyBytes int64) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.removeLocked(t, answered)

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

// removeLocked takes t off the lane. Its group pays only for the part that was sent.
func (a *admission) removeLocked(t *transfer, answered bool) {
	if !answered && slices.Contains(a.active, t) {
		a.clocks[t.traffic] -= float64(t.left()) / t.weight
	}

	same := func(o *transfer) bool { return o == t }
	a.waiting = slices.DeleteFunc(a.waiting, same)
	a.active = slices.DeleteFunc(a.active, same)

	if len(a.waiting) == 0 && len(a.active) == 0 {
		a.now = 0
		clear(a.clocks)
	}
}

// admitLocked admits all waiting requests whose turn has come.
func (a *admission) admitLocked() {
	window := max(admissionBytesMin, int64(a.recent))
	for _, short := range []bool{true, false} {
		for t := a.nextLocked(short); t != nil; t = a.nextLocked(short) {
			before, after, yields := a.backlogLocked(t)
			if before > window || yields {
				break
			}
			t.overtook = before+after > window
			a.startLocked(t)
		}
	}
}

// finishLocked returns the virtual time at which t would finish if it were admitted now.
func (a *admission) finishLocked(t *transfer) float64 {
	return a.clocks[t.traffic] + float64(t.size)/t.weight
}

// nextLocked returns the short or the long request that goes next, or nil if none is waiting.
func (a *admission) nextLocked(short bool) (next *transfer) {
	seen := make(map[*Traffic]bool)
	for _, t := range a.waiting {
		if t.short() != short || seen[t.traffic] {
			continue
		}

		seen[t.traffic] = true
		if next == nil || a.finishLocked(t) < a.finishLocked(next) {
			next = t
		}
	}
	return next
}

// backlogLocked returns the unsent bytes of the admitted requests that go before t and after it.
// yields is set while one of the former, of another group, is still overtaking.
func (a *admission) backlogLocked(t *transfer) (before, after int64, yields bool) {
	finish := a.finishLocked(t)
	for _, o := range a.active {
		switch {
		case o.short() != t.short():
		case o.traffic == t.traffic:
			before += o.left()
		case o.finish <= finish:
			before += o.left()
			yields = yields || (o.overtook && o.left() > admissionBytesMin)
		default:
			after += o.left()
		}
	}
	return before, after, yields
}

// startLocked admits t, which must be waiting.
func (a *admission) startLocked(t *transfer) {
	t.finish = a.finishLocked(t)
	a.now = max(a.now, a.clocks[t.traffic])
	a.clocks[t.traffic] = t.finish

	a.waiting = slices.DeleteFunc(a.waiting, func(o *transfer) bool { return o == t })
	a.active = append(a.active, t)
	a.latest = t.traffic
	close(t.admitted)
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
