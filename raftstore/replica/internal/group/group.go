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
)

// Waits between two tries of a group that can not go on.
const (
	retryMin         = 100 * time.Millisecond
	retryMax         = 30 * time.Second
	diskFullRetryMax = 2 * time.Second // at most, when the disk is full
)

// Group is the state of one group on this node: what waits to be taken in, its newest point, and what may be forgotten. It does no
// work; it tells the scheduler when there is some.
type Group struct {
	sched *Scheduler
	log   *slog.Logger
	id    ident.GroupID

	forgets atomic.Uint64 // points hidden so far; see Point.check

	// work is locked by whoever writes entries of the group's volumes: one worker at a time, or the compactor. It is taken
	// before mu.
	work sync.Mutex

	mu         sync.Mutex
	queue      []Entry                 // not taken in, in order of number
	waited     bool                    // queue[0] has had to wait for the point before it
	copying    uint64                  // number of the point that is being copied from a peer, or has just been; 0: none
	gaps       []Gap                   // as of the last recheck
	newest     *store.Point            // nil: nothing taken in yet
	err        error                   // what keeps queue[0] from being taken in
	retryDelay time.Duration           // until the next try, while err is set
	timer      *time.Timer             // nil: no try is due
	changed    chan struct{}           // closed and replaced whenever something above changes
	retained   map[uint64]bool         // numbers to keep, by the last Reconcile and Advance; nil: no Reconcile came yet
	knownUpTo  uint64                  // the last point that the last Reconcile knew of
	recheck    bool                    // numbers that are not kept may be in the index
	left       bool                    // the last Reconcile kept nothing: the group is none of this node's
	expired    []uint64                // numbers to forget as soon as nothing needs them
	pins       map[ident.UUID][]uint64 // numbers of the points that a disk needs, by disk
}

func newGroup(id ident.GroupID, sched *Scheduler, log *slog.Logger) *Group {
	return &Group{sched: sched, log: log, id: id, changed: make(chan struct{}), pins: map[ident.UUID][]uint64{}}
}

// Notify wakes all who wait for news.
func (g *Group) Notify() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.notifyLocked()
}

// notifyLocked wakes all who wait for news.
func (g *Group) notifyLocked() {
	close(g.changed)
	g.changed = make(chan struct{})
}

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
	g.queue, g.left = append(g.queue, e), false
	if g.retained != nil {
		g.retained[e.Number] = true // the last Reconcile may not have known of it
	}
	g.mu.Unlock()
	g.Schedule()
}

func (g *Group) Retry() {
	g.mu.Lock()
	g.retryDelay = 0
	g.stopTimerLocked()
	g.mu.Unlock()
	g.Schedule()
}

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

// MarkIngested makes p the newest point, that of e or a later one; nil says that e's was there already.
func (g *Group) MarkIngested(e Entry, p *store.Point) (more bool) {
	g.mu.Lock()
	number := e.Number
	if p != nil {
		g.newest, number = p, p.Number
		if g.expiredLocked(number) { // what builds on it is taken in now, or the node stores the group no more
			g.expired = append(g.expired, number)
		}
	}
	for ; len(g.queue) > 0 && g.queue[0].Number <= number; g.queue = g.queue[1:] {
		if passed := g.queue[0].Number; passed < number && !g.expiredLocked(passed) {
			g.recheck = true // it is a gap now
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

// MarkFailed latches err and has the entry tried again later.
func (g *Group) MarkFailed(e Entry, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.queue) == 0 { // the node has left the group meanwhile: no later point would clear the error
		return
	}
	g.err = fmt.Errorf("group %s: point %d is not taken in: %w", g.id, e.Number, err)
	g.retryDelay = backoff.Policy{First: retryMin, Max: retryMax}.Next(g.retryDelay)
	if errors.Is(err, storepack.ErrFull) {
		g.retryDelay = min(g.retryDelay, diskFullRetryMax)
	}
	g.timer = time.AfterFunc(g.retryDelay, func() {
		g.mu.Lock()
		g.timer = nil
		g.mu.Unlock()
		g.Schedule()
	})
	g.notifyLocked()
	g.log.Error("replica: point not taken in", "group", g.id, "number", e.Number, "again_in", g.retryDelay, "err", err)
}

// Schedule has a worker look at the group soon.
func (g *Group) Schedule() { g.sched.add(g) }

// Lagging reports whether points come faster than they are taken in.
func (g *Group) Lagging() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.waited || len(g.queue) > 1
}

// OutOfSpace reports whether the next point has found no room.
func (g *Group) OutOfSpace() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return errors.Is(g.err, storepack.ErrFull)
}

// Pending returns the entries of the queue whose points are kept.
func (g *Group) Pending() []Entry {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.pendingLocked()
}

func (g *Group) pendingLocked() []Entry {
	return slices.DeleteFunc(slices.Clone(g.queue), func(e Entry) bool { return g.expiredLocked(e.Number) })
}

// MarkCopying notes which point is being copied.
func (g *Group) MarkCopying(number uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.copying = number
}

// Exclusive runs f with the work lock held. Everything that writes index entries of the group's volumes runs inside it, so that no
// writer sees a block that another one moves. f may call the group's other methods, but not this one.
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

// NewestIfStored returns the newest ingested point, or nil if there is none or the node no longer stores the group.
func (g *Group) NewestIfStored() *store.Point {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.left {
		return nil
	}
	return g.newest
}

// Watch returns a channel that is closed at the next change of the group, and the error that currently blocks ingestion.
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

// Next returns the first entry of the queue and the newest point, if the state is ready. The entry stays queued.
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

// Entry is one committed point of a group. Number grows by commit within the group, on all timelines; neither it nor
// the commit ever changes.
type Entry struct {
	Number uint64
	Commit *chain.Commit
	From   Commits // for Reconcile, in place of Commit: it is asked when the point is to be taken in
}

// WithCommit returns e with its Commit.
func (e Entry) WithCommit() (_ Entry, err error) {
	if e.Commit == nil {
		e.Commit, err = e.From.Commit(e.Number)
	}
	return e, err
}

// Commits has the commits of a group's points, by number.
type Commits interface {
	Commit(number uint64) (*chain.Commit, error)
}

// ID returns the identity of the group.
func (g *Group) ID() ident.GroupID { return g.id }
