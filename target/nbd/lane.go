package nbd

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/target"
)

const (
	windowBytes     = 1<<20 + 64<<10 // receive window: a write of 1 MiB, its header, and requests beside it
	receiveBytes    = 260 << 10      // 256 KiB of writes with their headers; small enough to still be in the CPU cache when served
	largeWrite      = 64 << 10       // writes with at least this much payload are received one at a time
	parkedBytes     = 4 << 10        // receive window of an idle connection
	outBytes        = 256 << 10      // replies of one pass, with the data of small reads
	laneBytes       = windowBytes + outBytes
	passRequestsMax = 512 // requests of one kind that are served in one pass
)

// lane is the working state of a leader. Only one goroutine uses it, except that the monitor can
// claim the requests in rest.
type lane struct {
	*arena          // backing memory of in and out; nil while the connection is idle
	in       []byte // receive window
	pos, end int    // in[pos:end] has been received but not parsed
	out      []byte // unsent replies

	turn  target.Turn  // the target of writes; nil unless the device is a target.Queuer
	plain writes       // without FUA
	sync  writes       // with FUA
	zero  writes       // TRIM and WRITE_ZEROES; used only if turn is set
	rest  []request    // all other commands
	next  atomic.Int64 // index of the first request in rest that has not been started
	tally requestCounts

	grant grant // budget to release when the lane ends; guarded by conn.role

	yielded int64 // now() at which the goroutine last passed through the scheduler

	entered int64  // when the device call in progress began
	done    []byte // out as of entered: complete replies, which a new leader would send
	lost    bool   // this lane's goroutine is not, or no longer, the leader
	late    int    // number of coming passes whose requests may have been unread for a while

	skip    uint64  // payload bytes of the refused request that remain to be discarded
	refused request // answered once its payload has been discarded

	missing int   // payload bytes missing from the write at pos; 0 if none or if the header is incomplete
	large   bool  // the last write was a large one
	big     bool  // the write whose header is at pos does not fit in the window
	over    bool  // the client will send no more requests
	bad     error // a protocol error that cannot be reported in a reply

	waiting, quiet int64 // now() since which the client has been silent within a request, or between requests; or 0
}

// writes are WRITE requests whose payload is in the window.
type writes struct {
	ops  []target.WriteOp
	reqs []request
}

func (w *writes) add(r request, payload []byte) {
	w.ops = append(w.ops, target.WriteOp{Data: payload, Off: int64(r.off), FUA: r.fua()})
	w.reqs = append(w.reqs, r)
}

func (w *writes) reset() {
	clear(w.ops) // do not keep the window alive
	w.ops, w.reqs = w.ops[:0], w.reqs[:0]
}

// arena holds the buffers that a lane needs while its connection is active.
type arena struct {
	window  [windowBytes]byte
	replies [outBytes + headroom]byte
}

var arenas = sync.Pool{New: func() any { return new(arena) }}

func newLane() *lane {
	l := &lane{}
	l.unpark()
	return l
}

// park returns the arena of an idle lane to the pool.
func (l *lane) park() {
	if l.arena == nil || l.pos < l.end || l.pending() || len(l.out) > 0 {
		return
	}
	arenas.Put(l.arena)
	l.arena, l.in, l.out, l.done = nil, make([]byte, parkedBytes), nil, nil
	l.pos, l.end = 0, 0
}

// unpark gets an arena from the pool and moves the unparsed bytes into it.
func (l *lane) unpark() {
	if l.arena != nil {
		return
	}
	l.arena = arenas.Get().(*arena)
	l.end = copy(l.window[:], l.in[l.pos:l.end])
	l.pos = 0
	l.in, l.out = l.window[:], l.replies[:0]
}

// yieldEvery is well below the time slice of Go's scheduler, which is 10 ms.
const yieldEvery = 4 * time.Millisecond

// yieldIfDue starts a new time slice. A leader blocks only in system calls, so the runtime takes it
// for a goroutine that never yields. After each time slice, the runtime's monitor would take its
// processor away, and then poll every 20 µs for milliseconds.
func (l *lane) yieldIfDue() {
	if t := now(); t-l.yielded >= int64(yieldEvery) {
		l.yielded = t
		runtime.Gosched()
	}
}

// pending reports whether there is anything to execute.
func (l *lane) pending() bool {
	return len(l.plain.ops)+len(l.sync.ops)+len(l.zero.ops)+len(l.rest) > 0
}

// nextReadSize returns how many bytes to receive next. For a large write it asks for exactly the
// missing bytes. The window is then empty once the write is stored, so the next write starts at the
// beginning and no data has to be moved.
func (l *lane) nextReadSize() int {
	switch {
	case l.missing >= largeWrite/4:
		return l.missing
	case l.large:
		return largeWrite
	}
	return receiveBytes
}

// compact moves the unparsed bytes to the start of the window when little space is left after them.
func (l *lane) compact() {
	if l.pos == l.end {
		l.pos, l.end = 0, 0
	} else if l.pos > 0 && len(l.in)-l.end < windowBytes/8 {
		l.end = copy(l.in, l.in[l.pos:l.end])
		l.pos = 0
	}
}

// parse moves complete requests from the window into the lane's lists, until a list has reached
// passRequestsMax.
func (c *conn) parse(l *lane) {
	head := c.style.requestSize()
	for !l.over && !l.big && len(l.plain.ops) < passRequestsMax && len(l.sync.ops) < passRequestsMax && len(l.zero.ops)+len(l.rest) < passRequestsMax {
		if l.skip > 0 && !l.drop() {
			return
		}
		if l.end-l.pos < head {
			return
		}

		r, err := decodeRequest(l.in[l.pos:], c.style == extended)
		if err != nil {
			l.over, l.bad = true, fmt.Errorf("%w: %w", errProtocol, err)
			return
		}

		if !c.take(l, r, head) {
			return
		}
	}
}

// take adds r, whose header is at l.pos, to the appropriate list of l. It returns false if parsing
// must stop, for example because more data is needed.
func (c *conn) take(l *lane, r request, head int) bool {
	if r.cmd == cmdDisc {
		c.goodbye.Store(true)
		l.over = true
		return false
	}

	r.refused = c.check(&r)

	if !r.hasPayload(c.style == extended) {
		l.pos += head
		l.tally.add(&r)
		if l.turn != nil && r.refused == nil && kindOf(r.cmd) == kindZero {
			l.zero.add(r, nil)
		} else {
			l.rest = append(l.rest, r)
		}
		return true
	}

	return c.takePayload(l, r, head)
}

// takePayload is take for requests with a payload. A payload far above the limit, or any above it
// with extended headers, is treated as an attack and ends the connection. For other invalid
// requests the payload is discarded and the request is refused; ext-header, "Request message".
func (c *conn) takePayload(l *lane, r request, head int) bool {
	if r.n > 2*MaxPayload || r.n > MaxPayload && c.style == extended {
		l.over, l.bad = true, fmt.Errorf("%w: payload of %d bytes, at most %d", errProtocol, r.n, MaxPayload)
		return false
	}

	if r.refused == nil && r.n > MaxPayload {
		r.refused = refuse(eINVAL, "payload of %d bytes, at most %d", r.n, MaxPayload)
	}
	if r.refused == nil && r.cmd == cmdBlockStatus && r.n > maxStatusPayload {
		r.refused = refuse(eINVAL, "block status with %d bytes of payload", r.n)
	}

	if r.refused != nil {
		l.pos += head
		l.tally.add(&r)
		l.refused, l.skip = r, r.n
		return r.n > 0 || l.drop()
	}

	if head+int(r.n) > len(l.in) {
		l.big = true
		return false
	}

	l.large = r.n >= largeWrite
	if l.missing = head + int(r.n) - (l.end - l.pos); l.missing > 0 {
		l.needWhole(head + int(r.n))
		return false
	}

	l.missing = 0
	payload := l.in[l.pos+head : l.pos+head+int(r.n)]
	l.pos += head + int(r.n)
	l.tally.add(&r)

	switch {
	case r.cmd == cmdBlockStatus:
		r.payload = append([]byte(nil), payload...)
		l.rest = append(l.rest, r)
	case r.fua():
		l.sync.add(r, payload)
	default:
		l.plain.add(r, payload)
	}

	return true
}

// needWhole compacts the window so that n bytes fit from l.pos on, unless pending requests still
// refer to the bytes before l.pos.
func (l *lane) needWhole(n int) {
	if l.pos+n > len(l.in) && !l.pending() {
		l.end = copy(l.in, l.in[l.pos:l.end])
		l.pos = 0
	}
}

// drop discards payload of a refused request. When all of it is gone, drop queues the request for
// its error reply and returns true.
func (l *lane) drop() bool {
	k := min(l.skip, uint64(l.end-l.pos))
	l.pos += int(k)
	if l.skip>>20 != (l.skip-k)>>20 {
		l.waiting = 0 // each MiB counts as progress
	}

	l.skip -= k
	if l.skip > 0 {
		return false
	}

	l.rest = append(l.rest, l.refused)
	l.refused = request{}
	return true
}
