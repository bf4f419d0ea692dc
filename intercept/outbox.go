package intercept

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target/errkind"
)

// outbox hands sealed epochs to replication and records the outcome. An epoch passes through these
// states:
//
//	sealed ─Next→ handed out ─MarkSent→ sent ─Committed→ committed
//
// Requeue takes it back to sealed. NextAfter and Promote perform Next in two steps. After Leave or
// a restart, a sent epoch stays sent until ResolveSent. The outbox tracks which epoch is handed
// out, and the ledger holds the durable state.
type outbox struct {
	log         *wal.Log
	ledger      *ledger
	stacks      *stacks
	merger      *merger
	bases       *bases
	shadows     *shadows
	content     *contentReader
	firstSyncs  *firstSyncs
	sealer      *sealer
	commitWaits *commitWaits
	arrivals    *arrivals
	resume      *resumeFile
	openedAt    ident.Seq // the last record that the log had when the group was opened
	meter       *rateMeter
	logger      *slog.Logger
	now         func() time.Time
	done        <-chan struct{}
	turn        turnGate

	handed struct {
		sync.Mutex
		epoch  *Epoch // handed out by Next; nil: none
		taking bool   // a call of Next is in progress
	}
}

// Next blocks until there is a sealed, uncommitted epoch and returns the oldest one. Epochs that
// are queued behind it are merged into it, but never across a named point or beyond a limit on
// large writes. The epoch is on stable storage. Data that was destaged before its commit, because
// the log ran full or replication was off, is reported as whole blocks with a generic tag.
//
// Only one epoch is handed out at a time: until Committed or Requeue is called, Next fails with
// errkind.Conflict. It fails with errkind.Unavailable while Ledger().Sent awaits ResolveSent. Any
// other error comes from ctx or from the group.
func (g *Group) Next(ctx context.Context) (*Epoch, error) { return g.outbox.next(ctx) }

func (o *outbox) next(ctx context.Context) (*Epoch, error) {
	if err := o.beginTaking(); err != nil {
		return nil, err
	}
	e, err := o.take(ctx)
	o.handed.Lock()
	defer o.handed.Unlock()
	o.handed.taking, o.handed.epoch = false, e
	return e, err
}

// beginTaking reserves the exclusive right to take the next epoch.
func (o *outbox) beginTaking() error {
	ledger := o.ledger.read()
	o.handed.Lock()
	defer o.handed.Unlock()
	switch {
	case o.handed.epoch != nil || o.handed.taking:
		return errkind.Conflict.Errorf("another epoch is already being replicated")
	case ledger.Sent != nil:
		return errkind.Unavailable.Errorf("it is not known whether the interval that was sent is committed: %s", ledger.Sent)
	}
	o.handed.taking = true
	return nil
}

// MarkSent durably records that the commit of e as the point p is about to be sent. The interval is
// then frozen, even across restarts, until Committed, Requeue or ResolveSent is called. MarkSent
// may be called again with another p if the previous commit is known not to have happened.
func (g *Group) MarkSent(e *Epoch, p ident.Point) error { return g.outbox.markSent(e, p) }

func (o *outbox) markSent(e *Epoch, p ident.Point) error {
	if err := o.checkHanded(e); err != nil {
		return err
	}
	if p.End != e.End() {
		return fmt.Errorf("point ends at %d, epoch at %d: %w", p.End, e.End(), ErrArgument)
	}
	if err := o.firstSyncs.storePieces(e); err != nil {
		return err
	}
	return o.ledger.update(func(s *checkpoint.State) { s.Sent = &checkpoint.Sent{First: e.First(), Point: p} })
}

// checkHanded returns an error unless e is the epoch that is handed out.
func (o *outbox) checkHanded(e *Epoch) error {
	o.handed.Lock()
	defer o.handed.Unlock()
	if o.handed.epoch != e || e == nil {
		return fmt.Errorf("epoch is not the one that is being replicated: %w", ErrArgument)
	}
	return nil
}

// Committed durably records that e is committed as the point p, with the given state hashes and
// leaf schemes of the volumes. The next epoch may then be taken. e is destaged after it is released.
func (g *Group) Committed(e *Epoch, p ident.Point, states map[ident.VolumeID]leaf.State, schemes map[ident.VolumeID]leaf.Scheme) error {
	return g.outbox.committed(e, p, states, schemes)
}

func (o *outbox) committed(e *Epoch, p ident.Point, states map[ident.VolumeID]leaf.State, schemes map[ident.VolumeID]leaf.Scheme) error {
	if err := o.checkHanded(e); err != nil {
		return err
	}
	if p.End != e.End() {
		return fmt.Errorf("point ends at %d, epoch at %d: %w", p.End, e.End(), ErrArgument)
	}
	if err := o.record(p, states, schemes); err != nil {
		return err
	}

	o.firstSyncs.measure(e)
	o.meter.commit(e.hostBytes(), e.taken, o.now())
	o.handed.Lock()
	o.handed.epoch = nil
	o.handed.Unlock()

	o.commitWaits.noteCommit(e.SealedAt())
	return nil
}

// record records p as the newest commit.
func (o *outbox) record(p ident.Point, states map[ident.VolumeID]leaf.State, schemes map[ident.VolumeID]leaf.Scheme) error {
	err := o.ledger.update(func(s *checkpoint.State) {
		s.Committed, s.States, s.Sent = p, maps.Clone(states), nil
		s.Hashings = o.bases.withSchemes(s.Hashings, schemes)
		s.Shadows = slices.DeleteFunc(s.Shadows, func(h checkpoint.Shadow) bool { return h.End < p.End })
	})
	if err != nil {
		return err
	}

	o.ledger.stalled.Store(false)
	o.firstSyncs.advance(p.End)
	o.stacks.setResumeEnd(0)
	o.resume.remove()
	o.shadows.prune()
	o.stacks.notify()
	return nil
}

// Requeue releases e and puts it back in the queue, where it may be merged with later epochs. e
// must be unsent or known not to be committed. If e is not handed out, Requeue only releases it. If
// reads of e met damage that hosts have since overwritten, later epochs no longer end at e's end,
// even if that drops a named point.
func (g *Group) Requeue(e *Epoch) { g.outbox.returnEpoch(e) }

func (o *outbox) returnEpoch(e *Epoch) {
	if o.checkHanded(e) == nil && o.ledger.read().Sent != nil && o.log.Err() == nil {
		_ = o.ledger.update(func(s *checkpoint.State) { s.Sent = nil }) // an error fails the group
	}
	o.skipIfUnsendable(e)
	o.leave(e)
}

// MarkUnresolved is like Requeue for an epoch whose commit may or may not have happened. The
// interval stays frozen until this process or a later one calls ResolveSent.
func (g *Group) MarkUnresolved(e *Epoch) { g.outbox.leave(e) }

func (o *outbox) leave(e *Epoch) {
	e.Release()
	if e.layer != nil {
		e.layer.handedOut.Store(false)
	}
	if o.checkHanded(e) != nil {
		return
	}
	o.handed.Lock()
	o.handed.epoch = nil
	o.handed.Unlock()
	o.stacks.setResumeEnd(0)
	o.stacks.notify()
}

// ResolveSent durably records whether Ledger().Sent was committed and, if so, with which state
// hashes and leaf schemes. It returns ErrArgument if no commit is in doubt.
func (g *Group) ResolveSent(committed bool, states map[ident.VolumeID]leaf.State, schemes map[ident.VolumeID]leaf.Scheme) error {
	return g.outbox.resolveSent(committed, states, schemes)
}

func (o *outbox) resolveSent(committed bool, states map[ident.VolumeID]leaf.State, schemes map[ident.VolumeID]leaf.Scheme) error {
	sent := o.ledger.read().Sent
	if sent == nil {
		return fmt.Errorf("nothing was sent: %w", ErrArgument)
	}
	if committed {
		return o.record(*sent, states, schemes)
	}
	return o.ledger.update(func(s *checkpoint.State) { s.Sent = nil })
}

// NextAfter returns the epoch that follows e, so that it can be packaged while e is being sent. e
// must be the epoch that is handed out. The Old views of the result show the state at the end of e.
// The result does not count as handed out until Promote is called, after e is committed. If e is
// not committed, the result must be passed to Requeue before e is.
//
// NextAfter does not wait. It returns nil if nothing is sealed, and while the log overflows,
// because each epoch in flight could then need its own shadow.
func (g *Group) NextAfter(ctx context.Context, e *Epoch) (*Epoch, error) {
	return g.outbox.ahead(ctx, e)
}

func (o *outbox) ahead(ctx context.Context, e *Epoch) (*Epoch, error) {
	if err := o.checkHanded(e); err != nil {
		return nil, err
	}
	if e.layer == nil || !o.sealer.currentSpan().committedBy(e.end) {
		return nil, nil
	}
	if o.waitsForTurn(e.end) {
		return nil, nil
	}

	// A first sync has data to send even if no host writes.
	next := o.gatherAfter(e)
	if next == nil && e.firstSyncContinues() && o.turn.allowsPiece() {
		if err := o.sealer.sealEmpty(ctx); err != nil {
			return nil, err
		}
		next = o.gatherAfter(e)
	}

	if next == nil {
		return nil, nil
	}
	return o.describe(next, e)
}

// gatherAfter is like gather for the epoch that follows e. That epoch is entirely in the log.
func (o *outbox) gatherAfter(e *Epoch) *Epoch {
	o.merger.Lock()
	defer o.merger.Unlock()

	for end := o.bulkEnd(e.end); ; {
		o.stacks.Lock()
		run := upTo(o.stacks.runLocked(e.end), end)
		if len(run) == 0 || e.layer.busy || len(*o.shadows.chain.Load()) > 0 || o.sealer.currentSpan().splits(run[len(run)-1].end) {
			o.stacks.Unlock()
			return nil
		}

		if l := run[0]; len(run) == 1 {
			l.handedOut.Store(true)

			next := &Epoch{
				shadows:  o.shadows,
				first:    l.first,
				end:      l.end,
				name:     l.name,
				sealedAt: l.sealedAt,
				layer:    l,
				before:   e.after,
				after:    l.after,
				old:      o.content.pinLocked(e.end, e.after),
				new:      o.content.pinLocked(l.end, l.after),
			}
			o.stacks.Unlock()
			return next
		}
		o.stacks.Unlock()
		o.stacks.replace(run, mergeLayers(run))
	}
}

// firstSyncContinues reports whether a first sync still has data to send after e.
func (e *Epoch) firstSyncContinues() bool {
	for _, p := range e.pieces {
		if p.next.Bytes() > 0 {
			return true
		}
	}
	return false
}

// Promote hands out an epoch that NextAfter returned, as Next would. It returns ErrArgument unless
// the epoch directly follows the last commit.
func (g *Group) Promote(e *Epoch) error { return g.outbox.promote(e) }

func (o *outbox) promote(e *Epoch) error {
	if committed := o.ledger.committedEnd(); e.first != committed+1 {
		return fmt.Errorf("epoch begins at %d, the last commit ends at %d: %w", e.first, committed, ErrArgument)
	}
	if err := o.beginTaking(); err != nil {
		return err
	}
	o.handed.Lock()
	defer o.handed.Unlock()
	e.taken = o.now() // rates are measured from commit to commit
	o.handed.taking, o.handed.epoch = false, e
	return nil
}
