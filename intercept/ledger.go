package intercept

import (
	"maps"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
)

// ledger is what the checkpoint has: where the log begins, what is committed, the shadows. It guards that state and its file, and
// calls only the log, which a failed write latches.
type ledger struct {
	log *wal.Log

	sync.Mutex
	store *checkpoint.Store
	state checkpoint.State

	// Read without the lock, which a write keeps until it is durable.
	baseEnd     atomic.Uint64 // last sequence that the base has
	sentEnd     atomic.Uint64 // end of the interval whose commit may have been sent; 0: none
	committed   atomic.Uint64 // end of the last committed epoch; stacks.notify follows each change
	replicating atomic.Bool   // sealed epochs wait for a commit; not durable
}

func newLedger(log *wal.Log, store *checkpoint.Store, state checkpoint.State) *ledger {
	lg := &ledger{log: log, store: store, state: state}
	lg.committed.Store(uint64(state.Committed.End))
	lg.replicating.Store(true)
	return lg
}

// Ledger is what the group knows of its commits.
type Ledger struct {
	Committed ident.Point                   // the newest; zero: none yet
	States    map[ident.VolumeID]leaf.State // of the volumes at Committed
	Sent      *ident.Point                  // its commit may have been sent, the outcome is not known
}

// Ledger returns what is durable of the group's commits. The caller owns it.
func (g *Group) Ledger() Ledger { return g.ledger.read() }

func (lg *ledger) read() Ledger {
	lg.Lock()
	defer lg.Unlock()
	s := &lg.state
	l := Ledger{Committed: s.Committed, States: maps.Clone(s.States)}
	if s.Sent != nil {
		p := s.Sent.Point
		l.Sent = &p
	}
	return l
}

// committedEnd is the end of the last committed epoch. Who waits for it to change takes stacks.changed first.
func (lg *ledger) committedEnd() ident.Seq { return ident.Seq(lg.committed.Load()) }

// ends returns the ends of the interval that may have been sent, 0 if there is none, and of the last committed one. A point that
// passes from the first to the second meanwhile is one of them.
func (lg *ledger) ends() (sent, committed ident.Seq) {
	sent = ident.Seq(lg.sentEnd.Load())
	return sent, lg.committedEnd()
}

// update changes the durable state by fn and makes it durable. A failure latches the group.
func (lg *ledger) update(fn func(*checkpoint.State)) error {
	lg.Lock()
	defer lg.Unlock()
	s := lg.state.Clone()
	fn(&s)
	s.Start.Synced = max(s.Start.Synced, lg.log.Synced())
	if err := lg.store.Write(&s); err != nil {
		lg.log.Fail(err)
		return err
	}
	lg.state = s
	lg.baseEnd.Store(uint64(s.Start.Seq - 1))
	lg.committed.Store(uint64(s.Committed.End)) // before sentEnd: see ends
	sent := uint64(0)
	if s.Sent != nil {
		sent = uint64(s.Sent.Point.End)
	}
	lg.sentEnd.Store(sent)
	return nil
}

// Timeline names the group's present history.
func (g *Group) Timeline() ident.Timeline {
	g.ledger.Lock()
	defer g.ledger.Unlock()
	return g.ledger.state.Timeline
}

// NewTimeline begins a new history of the group: what is committed from here on does not continue the points that were
// committed before. An interval whose commit may have been sent is taken back: on the old timeline it does not count
// any more. Durable on return. No epoch may be handed out.
func (g *Group) NewTimeline() (ident.Timeline, error) {
	t := ident.Timeline{UUID: ident.NewUUID()}
	return t, g.ledger.update(func(s *checkpoint.State) { s.Timeline, s.Sent = t, nil })
}
