package group

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/errkind"
)

// Delays between attempts to ingest a point that fails.
const (
	retryMin         = 100 * time.Millisecond
	retryMax         = 30 * time.Second
	diskFullRetryMax = 2 * time.Second // the longest delay when the disk is full
)

// Group is the state of one group on this node: the queue of points to ingest, the newest point,
// and the points that are retained or pinned. It does no I/O, and notifies the Scheduler when there
// is work. It is safe for concurrent use.
type Group struct {
	sched *Scheduler
	log   *slog.Logger
	id    ident.GroupID

	forgets atomic.Uint64 // see ForgetCount

	// work is held by whoever writes index entries of the group's volumes; see Exclusive. It is
	// acquired before mu.
	work sync.Mutex

	mu         sync.Mutex
	queue      []Entry                 // not yet ingested, in ascending order
	waited     bool                    // queue[0] had to wait for the previous point
	copying    uint64                  // the point that is being, or was just, copied from a peer; 0 if none
	resync     uint64                  // the newest resync commit that was queued; 0 if none
	gaps       []Gap                   // as of the last FindGaps
	commits    Commits                 // from the last Reconcile; nil once FindGaps has found no gap
	newest     *store.Point            // nil if no point has been ingested
	err        error                   // why queue[0] cannot be ingested
	failedAt   time.Time               // when queue[0] first failed, while err is set
	retryDelay time.Duration           // delay before the next attempt, while err is set
	timer      *time.Timer             // non-nil while a retry is pending
	changed    chan struct{}           // closed and replaced to wake the callers of Watch
	retained   map[uint64]bool         // from the last Reconcile and later entries; nil before the first Reconcile
	knownUpTo  uint64                  // the newest point that the last Reconcile knew of
	recheck    bool                    // the index may contain points that are not retained
	left       bool                    // the last Reconcile retained nothing: the node no longer stores the group
	expired    []uint64                // points to forget as soon as they are not needed
	pins       map[ident.UUID][]uint64 // pinned point numbers, by owner
}

func newGroup(id ident.GroupID, sched *Scheduler, log *slog.Logger) *Group {
	return &Group{sched: sched, log: log, id: id, changed: make(chan struct{}), pins: map[ident.UUID][]uint64{}}
}

// Notify wakes all callers that wait on the channel from Watch.
func (g *Group) Notify() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.notifyLocked()
}

func (g *Group) notifyLocked() {
	close(g.changed)
	g.changed = make(chan struct{})
}

// Enqueue appends a committed point to the queue. It ignores an entry that is not newer than those
// already known.
func (g *Group) Enqueue(e Entry) {
	g.mu.Lock()
	last := uint64(0)
	if g.newest != nil {
		last = g.newest.Number
	}
	if n := len(g.queue); n > 0 {
		last = max(last, g.queue[n-1].Number)
	}

	if e.Number <= last {
		g.mu.Unlock()
		return
	}

	e.queued = time.Now()
	g.queue, g.left = append(g.queue, e), false
	if e.Commit != nil && e.Commit.IsResync() { // it may get past the point that fails, so do not wait for the retry
		g.resync, g.retryDelay = e.Number, 0
		g.stopTimerLocked()
	}

	if g.retained != nil {
		g.retained[e.Number] = true // the last Reconcile may not have known this point
	}
	g.mu.Unlock()
	g.Schedule()
}

// Retry cancels the backoff delay and schedules the group.
func (g *Group) Retry() {
	g.mu.Lock()
	g.retryDelay = 0
	g.stopTimerLocked()
	g.mu.Unlock()
	g.Schedule()
}

// StopTimer cancels a pending retry.
func (g *Group) StopTimer() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stopTimerLocked()
}

func (g *Group) stopTimerLocked() {
	if g.timer != nil {
		g.timer.Stop()
		g.timer = nil
	}
}

// MarkIngested records that p is the newest point, and removes the entries up to it from the queue.
// p is the point of e or a later one, or nil if the point of e was already stored. It reports
// whether the group has more work.
func (g *Group) MarkIngested(e Entry, p *store.Point) (more bool) {
	g.mu.Lock()
	number := e.Number
	if p != nil {
		g.newest, number = p, p.Number
		if g.expiredLocked(number) { // it was needed only as a base for later points, or the node has left the group
			g.expired = append(g.expired, number)
		}
	}

	for ; len(g.queue) > 0 && g.queue[0].Number <= number; g.queue = g.queue[1:] {
		if passed := g.queue[0].Number; passed < number && !g.expiredLocked(passed) {
			g.recheck = true // the skipped point is now a gap
		}
	}

	if g.copying != number {
		g.copying = 0
	}
	if len(g.queue) == 0 {
		g.queue = nil
	}

	g.err, g.retryDelay, g.waited = nil, 0, len(g.queue) > 0
	g.notifyLocked()
	more = len(g.queue) > 0 || len(g.expired) > 0 || g.recheck && number > e.Number
	g.mu.Unlock()
	return more
}

// MarkFailed records why e could not be ingested, and schedules a retry with exponential backoff.
func (g *Group) MarkFailed(e Entry, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if len(g.queue) == 0 { // the node has left the group, so no later point would clear the error
		return
	}
	if g.err == nil {
		g.failedAt = time.Now()
	}

	g.err = fmt.Errorf("group %s: cannot ingest point %d: %w", g.id, e.Number, err)
	g.retryDelay = backoff.Policy{First: retryMin, Max: retryMax}.Next(g.retryDelay)
	if errors.Is(err, errkind.Full) {
		g.retryDelay = min(g.retryDelay, diskFullRetryMax)
	}

	g.timer = time.AfterFunc(g.retryDelay, func() {
		g.mu.Lock()
		g.timer = nil
		g.mu.Unlock()
		g.Schedule()
	})

	g.notifyLocked()
	g.log.Error("replica: cannot ingest a point", "group", g.id, "number", e.Number, "again_in", g.retryDelay, "err", err)
}

// Schedule asks for a worker to process the group soon. It does not block.
func (g *Group) Schedule() { g.sched.add(g) }

// Lagging reports whether points arrive faster than they are ingested.
func (g *Group) Lagging() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.waited || len(g.queue) > 1
}

// OutOfSpace reports whether the last attempt to ingest a point failed because the disk was full.
func (g *Group) OutOfSpace() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return errors.Is(g.err, storepack.ErrFull)
}

// Pending returns the queued entries whose points are retained.
func (g *Group) Pending() []Entry {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.pendingLocked()
}

func (g *Group) pendingLocked() []Entry {
	return slices.DeleteFunc(slices.Clone(g.queue), func(e Entry) bool { return g.expiredLocked(e.Number) })
}

// MarkCopying records which point is being copied from a peer.
func (g *Group) MarkCopying(number uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.copying = number
}

// Exclusive runs f with the work lock held. Everything that writes index entries of the group's
// volumes runs inside it, so that no writer sees a block that another one moves. f may call the
// group's other methods, but not this one.
func (g *Group) Exclusive(f func()) {
	g.work.Lock()
	defer g.work.Unlock()
	f()
}

// Newest returns the newest ingested point, or nil if there is none.
func (g *Group) Newest() *store.Point {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.newest
}

// newestIfStored returns the newest ingested point, or nil if there is none or the node no longer
// stores the group.
func (g *Group) newestIfStored() *store.Point {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.left {
		return nil
	}
	return g.newest
}

// Watch returns a channel that is closed at the next change of the group, and the error that
// currently blocks ingestion.
func (g *Group) Watch() (changed <-chan struct{}, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.changed, g.err
}

// QueueState says whether a group has an entry to ingest.
type QueueState int

const (
	QueueEmpty      QueueState = iota // there is nothing to ingest
	QueueBackingOff                   // the first entry has failed and waits for its retry
	QueueReady                        // the first entry can be ingested now
)

// Next returns the first entry of the queue and the newest point, if the state is ready. The entry
// stays queued.
func (g *Group) Next() (e Entry, newest *store.Point, state QueueState) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case len(g.queue) == 0:
		return Entry{}, nil, QueueEmpty
	case g.timer != nil:
		return Entry{}, nil, QueueBackingOff
	}
	return g.queue[0], g.newest, QueueReady
}

// Entry is one committed point of a group. Number increases with each commit of the group, across
// all timelines. Neither the number nor the commit ever changes.
type Entry struct {
	Number uint64
	Commit *chain.Commit
	From   Commits // may replace Commit in Reconcile; consulted when the point is ingested

	// These are recorded in the journal. A point with the Time 0 is left out of it.
	Time    int64  // the cluster's time of the point, Unix nanoseconds
	Machine string // the point's machine definition

	// The first write after the previous point arrived between these two times. Each is 0 if it is
	// unknown.
	UnchangedUntil int64
	ChangedBy      int64

	queued time.Time
}

// WithCommit returns e with Commit set, loading it from e.From if necessary.
func (e Entry) WithCommit() (_ Entry, err error) {
	if e.Commit == nil {
		e.Commit, err = e.From.Commit(e.Number)
	}
	return e, err
}

// Commits looks up the commits of a group's points by number.
type Commits interface {
	Commit(number uint64) (*chain.Commit, error)
}

// ID returns the identity of the group.
func (g *Group) ID() ident.GroupID { return g.id }
