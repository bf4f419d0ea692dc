package replica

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
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/target/backoff"
)

// Waits between two tries of a group that can not go on.
const (
	retryMin = 100 * time.Millisecond
	retryMax = 30 * time.Second
	roomWait = 2 * time.Second // at most, when the disk is full
)

// group is the state of one group on this node: what waits to be taken in, its newest point, and what may be forgotten. It does no
// work; it tells the scheduler when there is some.
type group struct {
	sched *scheduler
	log   *slog.Logger
	id    ident.GroupID

	forgets atomic.Uint64 // points hidden so far; see Point.check

	// work is locked by whoever writes entries of the group's volumes: one worker at a time, or the compactor. It is taken
	// before mu.
	work sync.Mutex

	mu      sync.Mutex
	queue   []Entry                 // not taken in, in order of number
	waited  bool                    // queue[0] has had to wait for the point before it
	copying uint64                  // number of the point that is being copied from a peer, or has just been; 0: none
	gaps    []Gap                   // as of the last recheck
	newest  *stored                 // nil: nothing taken in yet
	err     error                   // what keeps queue[0] from being taken in
	wait    time.Duration           // until the next try, while err is set
	timer   *time.Timer             // nil: no try is due
	news    chan struct{}           // closed and replaced whenever something above changes
	kept    map[uint64]bool         // numbers to keep, by the last Reconcile and Advance; nil: no Reconcile came yet
	told    uint64                  // the last point that the last Reconcile knew of
	recheck bool                    // numbers that are not kept may be in the index
	left    bool                    // the last Reconcile kept nothing: the group is none of this node's
	unkept  []uint64                // numbers to forget as soon as nothing needs them
	pins    map[ident.UUID][]uint64 // numbers of the points that a disk needs, by disk
}

func newGroup(id ident.GroupID, sched *scheduler, log *slog.Logger) *group {
	return &group{sched: sched, log: log, id: id, news: make(chan struct{}), pins: map[ident.UUID][]uint64{}}
}

// tell wakes all who wait for news.
func (g *group) tell() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.tellLocked()
}

// tellLocked wakes all who wait for news.
func (g *group) tellLocked() {
	close(g.news)
	g.news = make(chan struct{})
}

func (g *group) advance(e Entry) {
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
	if g.kept != nil {
		g.kept[e.Number] = true // the last Reconcile may not have known of it
	}
	g.mu.Unlock()
	g.schedule()
}

func (g *group) retry() {
	g.mu.Lock()
	g.wait = 0
	g.stopTimerLocked()
	g.mu.Unlock()
	g.schedule()
}

func (g *group) stopTimer() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stopTimerLocked()
}

func (g *group) stopTimerLocked() {
	if g.timer != nil {
		g.timer.Stop()
		g.timer = nil
	}
}

// ingested makes p the newest point, that of e or a later one; nil says that e's was there already.
func (g *group) ingested(e Entry, p *stored) (more bool) {
	g.mu.Lock()
	number := e.Number
	if p != nil {
		g.newest, number = p, p.Number
		if g.goneLocked(number) { // what builds on it is taken in now, or the node stores the group no more
			g.unkept = append(g.unkept, number)
		}
	}
	for ; len(g.queue) > 0 && g.queue[0].Number <= number; g.queue = g.queue[1:] {
		if passed := g.queue[0].Number; passed < number && !g.goneLocked(passed) {
			g.recheck = true // it is a gap now
		}
	}
	if g.copying != number {
		g.copying = 0
	}
	if len(g.queue) == 0 {
		g.queue = nil
	}
	g.err, g.wait, g.waited = nil, 0, len(g.queue) > 0
	g.tellLocked()
	more = len(g.queue) > 0 || len(g.unkept) > 0 || g.recheck && number > e.Number
	g.mu.Unlock()
	return more
}

// failed latches err and has the entry tried again later.
func (g *group) failed(e Entry, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.queue) == 0 { // the node has left the group meanwhile: no later point would clear the error
		return
	}
	g.err = fmt.Errorf("group %s: point %d is not taken in: %w", g.id, e.Number, err)
	g.wait = backoff.Policy{First: retryMin, Max: retryMax}.Next(g.wait)
	if errors.Is(err, storepack.ErrFull) {
		g.wait = min(g.wait, roomWait)
	}
	g.timer = time.AfterFunc(g.wait, func() {
		g.mu.Lock()
		g.timer = nil
		g.mu.Unlock()
		g.schedule()
	})
	g.tellLocked()
	g.log.Error("replica: point not taken in", "group", g.id, "number", e.Number, "again_in", g.wait, "err", err)
}

// schedule has a worker look at the group soon.
func (g *group) schedule() { g.sched.add(g) }

// lags reports whether points come faster than they are taken in.
func (g *group) lags() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.waited || len(g.queue) > 1
}

// cramped reports whether the next point has found no room.
func (g *group) cramped() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return errors.Is(g.err, storepack.ErrFull)
}

// wanted returns the entries of the queue whose points are kept.
func (g *group) wanted() []Entry {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.wantedLocked()
}

func (g *group) wantedLocked() []Entry {
	return slices.DeleteFunc(slices.Clone(g.queue), func(e Entry) bool { return g.goneLocked(e.Number) })
}

// copies notes which point is being copied.
func (g *group) copies(number uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.copying = number
}

// exclusive runs f with the work lock held. Everything that writes index entries of the group's volumes runs inside it, so that no
// writer sees a block that another one moves. f may call the group's other methods, but not this one.
func (g *group) exclusive(f func()) {
	g.work.Lock()
	defer g.work.Unlock()
	f()
}

// latest returns the newest ingested point, or nil if there is none.
func (g *group) latest() *stored {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.newest
}

// latestIfStored returns the newest ingested point, or nil if there is none or the node no longer stores the group.
func (g *group) latestIfStored() *stored {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.left {
		return nil
	}
	return g.newest
}

// watch returns a channel that is closed at the next change of the group, and the error that currently blocks ingestion.
func (g *group) watch() (changed <-chan struct{}, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.news, g.err
}

// queueState says whether a group has an entry to ingest.
type queueState int

const (
	queueEmpty      queueState = iota // there is nothing to ingest
	queueBackingOff                   // the first entry has failed and waits for its retry
	queueReady                        // the first entry can be ingested now
)

// next returns the first entry of the queue and the newest point, if the state is ready. The entry stays queued.
func (g *group) next() (e Entry, newest *stored, state queueState) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case len(g.queue) == 0:
		return Entry{}, nil, queueEmpty
	case g.timer != nil:
		return Entry{}, nil, queueBackingOff
	}
	return g.queue[0], g.newest, queueReady
}

// Entry is one committed point of a group. Number grows by commit within the group, on all timelines; neither it nor
// the commit ever changes.
type Entry struct {
	Number uint64
	Commit *chain.Commit
	From   Commits // for Reconcile, in place of Commit: it is asked when the point is to be taken in
}

// withCommit returns e with its Commit.
func (e Entry) withCommit() (_ Entry, err error) {
	if e.Commit == nil {
		e.Commit, err = e.From.Commit(e.Number)
	}
	return e, err
}

// Commits has the commits of a group's points, by number.
type Commits interface {
	Commit(number uint64) (*chain.Commit, error)
}

// groupID returns the identity of the group.
func (g *group) groupID() ident.GroupID { return g.id }
