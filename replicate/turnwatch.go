package replicate

import (
	"context"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// turnTimes are the periods that decide when a turn ends. Tests change them.
type turnTimes struct {
	poll   time.Duration // between two observations of the holder
	window time.Duration // a holder that leaves the link unused for most of this time is slow
	stuck  time.Duration // a holder without progress for this long is stuck; longer than reconnectDelayMax
	rest   time.Duration // how long a slow or stuck copy lets all others go first
	ingest time.Duration // how long the next turn waits for the ingest, however little it shares
}

var defaultTurnTimes = turnTimes{
	poll:   50 * time.Millisecond,
	window: 4 * time.Second,
	stuck:  2 * reconnectDelayMax,
	rest:   time.Minute,
	ingest: 30 * time.Second,
}

const (
	// The next turn begins when at most turnTailBytes of a copy have yet to cross, so that the link
	// stays busy, and when the provider has ingested all but one part in turnTailShare. The next copy
	// begins at the start of its disks, and needs that part last.
	turnTailBytes = 16 << 20
	turnTailShare = 8
)

// IngestWaiter is implemented by a Provider that ingests a point only after its commit.
type IngestWaiter interface {
	// AwaitIngested returns when a node has ingested p, so that queries find its blocks.
	AwaitIngested(ctx context.Context, p ident.Point) error
}

// AwaitIngested implements IngestWaiter.
func (r *Remote) AwaitIngested(ctx context.Context, p ident.Point) error {
	_, err := r.calls.WaitPoint(ctx, &rpc.WaitPointRequest{Point: rpc.FromPoint(p), Verified: true})
	return err
}

// holdTurns ends each turn of the group at the right time, and leaves the queue when ctx ends.
func (s *Shipper) holdTurns(ctx context.Context) {
	defer s.turn.leave()
	s.turn.reclaim()

	for {
		select {
		case <-ctx.Done():
			return
		case <-s.turn.granted:
			s.holdTurn(ctx)
		}
	}
}

// holdTurn watches one turn, and passes it on when it should end.
func (s *Shipper) holdTurn(ctx context.Context) {
	t, q, began := s.turn, s.turn.queue, time.Now()
	watch := newTurnWatch(t, s.observeTurn())
	for backoff.Sleep(ctx, t.times.poll) == nil {
		seen := s.observeTurn()
		q.mu.Lock()
		ends, ingested := watch.judgeLocked(seen)
		q.mu.Unlock()

		if ends {
			s.awaitIngested(ctx, ingested.point, ingested.bytes-watch.start.bytes, seen.at.Sub(began))
			q.mu.Lock()
			q.passLocked()
			q.mu.Unlock()
			return
		}
	}
}

// awaitIngested waits until the provider has ingested p, up to which the turn has sent n bytes in
// the given time. The link is idle meanwhile, so it waits about as long as the next copy would need to
// send the shared content again. If that is too short, the next copy merely finds fewer duplicates.
func (s *Shipper) awaitIngested(ctx context.Context, p ident.Point, n int64, took time.Duration) {
	waiter, ok := s.opt.Provider.(IngestWaiter)
	if !ok || s.opt.SendAll || n <= 0 {
		return
	}

	shared := float64(s.turn.sharedWithNext(n)) / float64(n)
	limited, cancel := context.WithTimeout(ctx, s.turn.times.ingest+time.Duration(shared*float64(took)))
	defer cancel()
	if err := waiter.AwaitIngested(limited, p); err != nil && ctx.Err() == nil {
		s.opt.Logger.Info("the next first copy begins before the provider has ingested this one", "err", err)
	}
}

// commitMark is a committed point, and the bytes of data that the Shipper has committed up to it.
type commitMark struct {
	point ident.Point
	bytes int64
}

// turnSample is one observation of the holder of the turn.
type turnSample struct {
	at        time.Time
	committed commitMark
	recorded  bool      // committed includes the newest commit
	taken     ident.Seq // end of the newest epoch that is or was in flight
	inFlight  int64     // bytes of the epochs in flight
	crossed   int64     // the part of inFlight that has reached the provider
	left      int64     // bytes of the copy that have not reached the provider

	done      bool // the group has no first copy any more
	round     bool // the copy is a machine's first round
	arriving  bool // that round is not sealed yet, so left may grow
	throttled bool
	idle      bool // the group has nothing to package or to upload
	packaging bool // it is making a pack, and has none to upload
}

func (s *Shipper) observeTurn() turnSample {
	group := s.opt.Group
	round, sealed := group.FirstRoundState()
	seen := turnSample{
		at:        time.Now(),
		left:      s.turn.bytesLeft(),
		done:      !round && firstSyncLeft(group) == 0,
		round:     round,
		arriving:  round && !sealed,
		throttled: s.turn.throttled(),
		idle:      true,
	}
	seen.crossed, _ = s.Crossed()

	// The status learns of a commit after the ledger does.
	committed := group.Ledger().Committed
	s.mu.Lock()
	seen.committed = commitMark{s.mu.status.Head, int64(s.mu.status.DataBytes)}
	s.mu.Unlock()
	seen.recorded = seen.committed.point.End >= committed.End

	transit := &s.share.transit
	transit.mu.Lock()
	defer transit.mu.Unlock()

	const whole = 0.999 // the fractions of an epoch's packs need not add up to exactly 1
	for _, e := range transit.epochs {
		seen.taken = e.end
		if e.end > committed.End {
			seen.inFlight += e.dataBytes
			seen.idle = seen.idle && e.stored > whole
		}
	}
	seen.packaging = s.turn.packaging.Load() && len(transit.packs) == 0
	return seen
}

// turnWatch decides when one turn ends.
type turnWatch struct {
	taker *turnTaker
	start commitMark
	marks []commitMark // the commits of the turn that the next one may have to wait for, oldest first

	position int64         // the most bytes that had reached the provider in any sample
	moved    time.Time     // when position last grew
	judged   time.Time     // the time of the previous sample
	stuckFor time.Duration // since moved; see stuckLocked

	windowBegan     time.Time
	samples, unused int // in the window: all samples, and those in which the holder left the link unused

	last ident.Seq // end of the last epoch of a holder that yields; 0: not known yet
}

func newTurnWatch(t *turnTaker, first turnSample) *turnWatch {
	return &turnWatch{
		taker:       t,
		start:       first.committed,
		marks:       []commitMark{first.committed},
		position:    first.committed.bytes + first.crossed,
		moved:       first.at,
		judged:      first.at,
		windowBegan: first.at,
	}
}

// judgeLocked reports whether the turn ends, and which commit the provider must ingest before the
// next one begins. The result is the zero commitMark if the next turn need not wait. The queue must
// be locked.
//
// The orderly ends come first. The others leave an epoch in flight, whose content may cross twice.
func (w *turnWatch) judgeLocked(seen turnSample) (ends bool, ingested commitMark) {
	t := w.taker
	w.note(seen)

	if mark, ok := w.nearEnd(seen); ok {
		t.remainder = seen.left
		return true, mark
	}

	if t.yielding && w.last == 0 {
		w.last = seen.taken
	}
	if t.yielding && seen.recorded && seen.committed.point.End >= w.last {
		return true, seen.committed
	}

	// After an overflow of the log, one epoch can take days. A much smaller copy does not wait for it.
	if t.queue.hasWaiterBelowLocked(min(seen.inFlight-seen.crossed, seen.left)/turnTailShare, seen.at) {
		return true, commitMark{}
	}

	if w.stuckLocked(seen) {
		t.restUntil = seen.at.Add(t.times.rest)
		return true, commitMark{}
	}

	// A machine is read while it waits, but a first sync is read only while it is sent. Like a copy
	// with a low limit, a slow first sync therefore continues without the turn.
	began := w.windowBegan
	if w.slow(seen) && t.queue.hasWaiterLocked(func(*turnTaker) bool { return true }) {
		t.restUntil = seen.at.Add(t.times.rest)
		t.yielding = true
		t.alongside = seen.throttled || (!seen.round && w.moved.After(began))
		if t.alongside {
			t.group.TurnChanged()
		}
	}
	return t.alongside, commitMark{}
}

// note records the progress that a sample shows.
func (w *turnWatch) note(seen turnSample) {
	if position := seen.committed.bytes + seen.crossed; position > w.position {
		w.position = position
		w.moved = seen.at
		w.stuckFor = 0
	}

	if seen.committed != w.marks[len(w.marks)-1] {
		w.marks = append(w.marks, seen.committed)
	}
	w.marks = w.marks[w.firstWithin(w.tailBytes(seen)):]
}

// tailBytes returns how much of the copy may be left to ingest when the next turn begins.
func (w *turnWatch) tailBytes(seen turnSample) int64 {
	return (seen.committed.bytes - w.start.bytes) / turnTailShare
}

// firstWithin returns the index of the oldest mark after which at most n bytes were committed. n
// must not be negative.
func (w *turnWatch) firstWithin(n int64) int {
	newest := w.marks[len(w.marks)-1]
	return slices.IndexFunc(w.marks, func(m commitMark) bool { return newest.bytes-m.bytes <= n })
}

// nearEnd reports whether the copy is so close to its end that the next turn can begin once the
// returned commit is ingested.
func (w *turnWatch) nearEnd(seen turnSample) (_ commitMark, ok bool) {
	allowed := w.tailBytes(seen)
	if !seen.done {
		allowed -= seen.left + seen.crossed
	}
	if !seen.recorded || seen.arriving || seen.left > turnTailBytes || allowed < 0 {
		return commitMark{}, false
	}
	return w.marks[w.firstWithin(allowed)], true
}

// stuckLocked reports whether the holder makes no progress although the provider answers a waiting
// copy. In an outage of all groups the holder keeps its turn, because each copy would otherwise
// begin an epoch, and all would continue together.
//
// The time in which a round is packaged does not count. Its data is at the gateway, so only the
// processors can delay it, and they would delay the next copy just as much.
func (w *turnWatch) stuckLocked(seen turnSample) bool {
	answered := func(waiter *turnTaker) bool { return waiter.reached.After(w.moved) }
	excused := seen.round && seen.packaging
	if !excused && w.taker.queue.hasWaiterLocked(answered) {
		w.stuckFor += seen.at.Sub(w.judged)
	}
	w.judged = seen.at
	return w.stuckFor >= w.taker.times.stuck
}

// slow reports whether seen ends a window in most of which the holder has left the link unused.
func (w *turnWatch) slow(seen turnSample) bool {
	w.samples++
	if seen.idle || seen.throttled {
		w.unused++
	}
	if seen.at.Sub(w.windowBegan) < w.taker.times.window {
		return false
	}

	slow := 2*w.unused > w.samples
	w.windowBegan = seen.at
	w.samples, w.unused = 0, 0
	return slow
}
