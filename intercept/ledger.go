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

// ledger guards the checkpoint and its file. The checkpoint records where the log starts, which
// point is committed, and which shadows and files exist. The ledger calls only listFiles and the
// log, which it fails if the checkpoint cannot be written.
type ledger struct {
	log       *wal.Log
	listFiles func(*checkpoint.State)
	hashings  *atomic.Pointer[checkpoint.Hashings] // passes those of the checkpoint to the bases

	updating sync.Mutex // held while the checkpoint is written, which waits without limit in a pair that is on hold
	store    *checkpoint.Store

	sync.Mutex                  // never held across I/O, so that the status stays available
	state      checkpoint.State // the durable checkpoint; changing it needs both locks

	// These fields are read without a lock.
	baseEnd     atomic.Uint64 // last sequence number that has been destaged
	sentEnd     atomic.Uint64 // end of the interval whose commit may have been sent; 0: none
	committed   atomic.Uint64 // end of the last committed epoch; stacks.notify follows each change
	replicating atomic.Bool   // sealed epochs wait for a commit; not durable
	stalled     atomic.Bool   // see Group.Stalled; not durable
}

func newLedger(log *wal.Log, store *checkpoint.Store, state checkpoint.State, hashings *atomic.Pointer[checkpoint.Hashings], listFiles func(*checkpoint.State)) *ledger {
	lg := &ledger{log: log, listFiles: listFiles, hashings: hashings, store: store, state: state}
	lg.committed.Store(uint64(state.Committed.End))
	lg.replicating.Store(true)
	return lg
}

// Ledger is the group's record of its commits.
type Ledger struct {
	Committed ident.Point                   // the newest commit; zero if there is none
	States    map[ident.VolumeID]leaf.State // state hashes of the volumes at Committed
	Sent      *ident.Point                  // a commit that may have been sent and whose outcome is unknown

	hashings checkpoint.Hashings
}

// Ledger returns a copy of the group's durable record of its commits.
func (g *Group) Ledger() Ledger { return g.ledger.read() }

func (lg *ledger) read() Ledger {
	lg.Lock()
	defer lg.Unlock()
	s := &lg.state
	l := Ledger{Committed: s.Committed, States: maps.Clone(s.States), hashings: s.Hashings}
	if s.Sent != nil {
		p := s.Sent.Point
		l.Sent = &p
	}
	return l
}

// committedEnd returns the end of the last committed epoch. To wait for a change, get
// stacks.changed before calling it.
func (lg *ledger) committedEnd() ident.Seq { return ident.Seq(lg.committed.Load()) }

// ends returns the end of the interval that may have been sent (0 if there is none) and the end of
// the last commit. A point that is committed during the call appears in at least one of the
// results.
func (lg *ledger) ends() (sent, committed ident.Seq) {
	sent = ident.Seq(lg.sentEnd.Load())
	return sent, lg.committedEnd()
}

// update applies fn to the state and writes the checkpoint durably. An error fails the group.
func (lg *ledger) update(fn func(*checkpoint.State)) error {
	lg.updating.Lock()
	defer lg.updating.Unlock()

	s := lg.state.Clone()
	fn(&s)
	lg.listFiles(&s)
	s.Start.Synced = max(s.Start.Synced, lg.log.Synced())

	// A change of the leaves goes to both slots before any table uses it, because the loss of one slot
	// must not lose a key.
	err := lg.store.Write(&s)
	if err == nil && !s.Hashings.Equal(lg.state.Hashings) {
		err = lg.store.Write(&s)
	}
	if err != nil {
		lg.log.Fail(err)
		return err
	}

	lg.Lock()
	defer lg.Unlock()

	lg.state = s
	lg.hashings.Store(new(s.Hashings))
	lg.baseEnd.Store(uint64(s.Start.Seq - 1))
	lg.committed.Store(uint64(s.Committed.End)) // before sentEnd: see ends

	sent := uint64(0)
	if s.Sent != nil {
		sent = uint64(s.Sent.Point.End)
	}

	lg.sentEnd.Store(sent)
	return nil
}

// refresh writes the checkpoint with no change other than the current list of files.
func (lg *ledger) refresh() error { return lg.update(func(*checkpoint.State) {}) }

// noteSynced records outside the log how far it is synced and which records it has, without waiting
// for the disk.
func (lg *ledger) noteSynced() {
	synced := lg.log.Synced()
	lg.log.CopyHeaders()
	lg.store.NoteSynced(synced)
}

// Timeline returns the identifier of the group's current timeline.
func (g *Group) Timeline() ident.Timeline {
	g.ledger.Lock()
	defer g.ledger.Unlock()
	return g.ledger.state.Timeline
}

// NewTimeline durably starts a new timeline, so that later commits do not continue the earlier
// points. It clears any interval that is marked as sent, because its outcome on the old timeline no
// longer matters. It must not be called while an epoch is handed out.
func (g *Group) NewTimeline() (ident.Timeline, error) {
	t := ident.Timeline{UUID: ident.NewUUID()}
	return t, g.ledger.update(func(s *checkpoint.State) { s.Timeline, s.Sent = t, nil })
}
