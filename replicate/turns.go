package replicate

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/blocksample"
)

// The provider finds a duplicate only among the blocks that it has ingested, so first copies that
// run together would each send the content that they share. They take turns instead, the smallest
// first. The write path asks for the turn whenever it would hand out a part of a first copy
// (intercept.AskTurn), and hands out everything else without asking. An epoch that has begun is
// never held up. turnwatch.go decides when a turn ends.

// A copy overtakes the holder of the turn if it is smaller by more than one part in turnMargin,
// because the sizes of machines are estimates.
const turnMargin = 8

// turnQueue gives one first copy of a gateway the turn. The zero value is ready to use. It is safe
// for concurrent use.
type turnQueue struct {
	mu      sync.Mutex
	holder  *turnTaker   // nil only if no copy is waiting
	waiting []*turnTaker // in the order of arrival; includes a holder that yields and has more to send
}

// turnTaker is one group's place in a turnQueue. It is safe for concurrent use.
type turnTaker struct {
	queue     *turnQueue
	group     *intercept.Group
	roundLeft func() int64               // see Options.FirstRoundLeft
	sample    func() *blocksample.Sample // see Options.FirstRoundSample
	throttled func() bool                // see Options.Throttled
	times     turnTimes
	granted   chan struct{} // signalled when a turn begins
	skips     atomic.Int64  // callers of SkipTurn that have not ended
	packaging atomic.Bool   // an epoch is being packaged

	// Guarded by queue.mu:
	left      int64     // bytes that the copy had to send when it last asked
	yielding  bool      // it holds the turn, but begins no further epoch
	restUntil time.Time // it has given up a turn, and lets all others go first until then
	alongside bool      // it leaves most of the link to others, and so rests without waiting
	remainder int64     // bytes that it may still send, having passed the turn on just before its end
	reached   time.Time // when the provider last answered the group

	// interrupted is the commit after which an earlier process has uploaded a part of an epoch, or nil.
	interrupted *ident.Point
}

func newTurnTaker(opt Options) *turnTaker {
	t := &turnTaker{
		queue:     &opt.Pool.turns,
		group:     opt.Group,
		roundLeft: opt.FirstRoundLeft,
		sample:    opt.FirstRoundSample,
		throttled: opt.Throttled,
		times:     defaultTurnTimes,
		granted:   make(chan struct{}, 1),
	}

	if t.roundLeft == nil {
		t.roundLeft = func() int64 { return t.group.Pending().Bytes }
	}
	if t.sample == nil {
		t.sample = func() *blocksample.Sample { return nil }
	}
	if t.throttled == nil {
		t.throttled = func() bool { return false }
	}
	return t
}

// SkipTurn lets a machine's first round be sent without a turn until end is called. It is for an
// operation that waits for a commit, which cannot precede that round. It is safe for concurrent use.
func (s *Shipper) SkipTurn() (end func()) {
	s.turn.skips.Add(1)
	if uncommitted, _ := s.opt.Group.FirstRoundState(); uncommitted {
		s.opt.Group.TurnChanged()
	}
	return sync.OnceFunc(func() { s.turn.skips.Add(-1) })
}

// Turn reports whether the group's first copy has the turn, and whether it waits for one. It is safe
// for concurrent use.
func (s *Shipper) Turn() (holds, waits bool) {
	q := s.turn.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	holds = q.holder == s.turn
	return holds, !holds && slices.Contains(q.waiting, s.turn)
}

// bytesLeft estimates the bytes of the group's first copies that have not reached the provider.
func (t *turnTaker) bytesLeft() (n int64) {
	for _, v := range t.group.Volumes() {
		progress, _ := v.FirstSyncProgress()
		n += progress.Left
	}
	if uncommitted, _ := t.group.FirstRoundState(); uncommitted {
		n += t.roundLeft()
	}
	return n
}

// reclaim asks for the turn if an earlier process was uploading the group's first copy. The provider
// finds no duplicates in that upload until it is committed, so it goes first. It asks before any
// session is open, because the first copy to ask begins an epoch.
func (t *turnTaker) reclaim() {
	if len(t.group.SavedProgress()) == 0 || t.bytesLeft() == 0 {
		return
	}

	committed := t.group.Ledger().Committed
	t.queue.mu.Lock()
	t.interrupted = &committed
	t.queue.mu.Unlock()
	t.ask(false)
}

// ask implements intercept.AskTurn.
func (t *turnTaker) ask(round bool) bool {
	left, throttled, committed, now := t.bytesLeft(), t.throttled(), t.group.Ledger().Committed, time.Now()
	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()

	if t.interrupted != nil && *t.interrupted == committed {
		left = 0
	}

	t.left = left
	skips := round && t.skips.Load() > 0
	finishes := 0 < left && left <= t.remainder
	needsLittle := t.alongside && (throttled || now.Before(t.restUntil))
	if skips || finishes || needsLittle {
		q.removeLocked(t)
		return true
	}

	if q.holder == nil {
		q.grantLocked(t)
	}
	if q.holder == t {
		t.yielding = t.yielding || q.hasWaiterBelowLocked(left-left/turnMargin, now)
		if !t.yielding {
			return true
		}
	}

	if !slices.Contains(q.waiting, t) {
		q.waiting = append(q.waiting, t)
	}
	return false
}

// noteReached records that the provider has answered the group.
func (t *turnTaker) noteReached() {
	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	t.reached = time.Now()
}

// leave removes the group from the queue, and passes its turn on.
func (t *turnTaker) leave() {
	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	t.queue.removeLocked(t)
	if t.queue.holder == t {
		t.queue.passLocked()
	}
}

// restLeft returns how much longer the copy lets all others go first. queue.mu must be locked.
func (t *turnTaker) restLeft(now time.Time) time.Duration { return max(t.restUntil.Sub(now), 0) }

// hasWaiterBelowLocked reports whether a copy with fewer than n bytes left waits for the holder, and
// is not resting.
func (q *turnQueue) hasWaiterBelowLocked(n int64, now time.Time) bool {
	return q.hasWaiterLocked(func(w *turnTaker) bool { return w.left < n && w.restLeft(now) == 0 })
}

// hasWaiterLocked reports whether a copy for which match returns true waits for the holder.
func (q *turnQueue) hasWaiterLocked(match func(*turnTaker) bool) bool {
	return slices.ContainsFunc(q.waiting, func(w *turnTaker) bool { return w != q.holder && match(w) })
}

func (q *turnQueue) removeLocked(t *turnTaker) {
	q.waiting = slices.DeleteFunc(q.waiting, func(w *turnTaker) bool { return w == t })
}

// nextLocked returns the smallest waiting copy that is not resting, or else the one that has rested
// longest, or nil.
func (q *turnQueue) nextLocked() *turnTaker {
	if len(q.waiting) == 0 {
		return nil
	}

	now := time.Now()
	return slices.MinFunc(q.waiting, func(a, b *turnTaker) int {
		return cmp.Or(cmp.Compare(a.restLeft(now), b.restLeft(now)), cmp.Compare(a.left, b.left))
	})
}

// passLocked ends the holder's turn.
func (q *turnQueue) passLocked() {
	q.holder = nil
	if next := q.nextLocked(); next != nil {
		q.grantLocked(next)
		next.group.TurnChanged()
	}
}

// sharedWithNext estimates how many of the n bytes that t has sent in its turn the next copy has too.
// If nothing is known about the content, they all count.
func (t *turnTaker) sharedWithNext(n int64) int64 {
	t.queue.mu.Lock()
	next := t.queue.nextLocked()
	t.queue.mu.Unlock()

	if next == nil {
		return n
	}
	return min(n, int64(blocksample.Overlap(t.sample(), next.sample())*float64(next.bytesLeft())))
}

func (q *turnQueue) grantLocked(t *turnTaker) {
	q.removeLocked(t)
	q.holder = t
	t.yielding = false
	t.alongside = false
	t.remainder = 0

	select {
	case t.granted <- struct{}{}:
	default:
	}
}
