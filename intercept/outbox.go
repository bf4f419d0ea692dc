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

// outbox hands sealed epochs to replication and takes their outcome. An epoch goes
//
//	sealed ─Next→ handed out ─MarkSent→ sent ─Committed→ committed
//
// and back to sealed by Return. Ahead and Promote (ahead.go) are Next in two steps.
// After Leave or a restart it stays sent until ResolveSent. The outbox guards which epoch is out;
// what is durable of that is the ledger's.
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
	meter       *rateMeter
	logger      *slog.Logger
	now         func() time.Time
	done        <-chan struct{}

	handed struct {
		sync.Mutex
		epoch  *Epoch // handed out by Next; nil: none
		taking bool   // a Next is at work
	}
}

// Next blocks until an epoch is sealed that is not committed, and returns the oldest; further ones that wait behind it
// are merged into it, but never across a named point, nor beyond enough large writes (bulk.go).
// Its end is on stable storage. One epoch is out at a time: until
// Committed or Return, Next fails with errkind.Conflict. errkind.Unavailable while Ledger().Sent waits for ResolveSent;
// otherwise the error of ctx or of the group. Of what was destaged before it was committed, because the log ran full or
// replication was off, whole blocks are named, with a tag that says nothing.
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

// beginTaking makes the caller the only one who takes an epoch.
func (o *outbox) beginTaking() error {
	ledger := o.ledger.read()
	o.handed.Lock()
	defer o.handed.Unlock()
	switch {
	case o.handed.epoch != nil || o.handed.taking:
		return errkind.Conflict.Errorf("an epoch is handed out already")
	case ledger.Sent != nil:
		return errkind.Unavailable.Errorf("it is not known whether the interval that was sent is committed: %s", ledger.Sent)
	}
	o.handed.taking = true
	return nil
}

// MarkSent records that the commit of e as p is about to be sent; durable on return. From here on the interval is
// frozen: it stays as it is, across restarts, until Committed, Return or ResolveSent. It may be called again with
// another p while the commit before is known not to have happened.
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

// checkHanded reports whether e is the epoch that Next handed out.
func (o *outbox) checkHanded(e *Epoch) error {
	o.handed.Lock()
	defer o.handed.Unlock()
	if o.handed.epoch != e || e == nil {
		return fmt.Errorf("epoch is not the one that is handed out: %w", ErrArgument)
	}
	return nil
}

// Committed records that e is committed as p, with the state hashes of the volumes there; durable on return. The epoch
// is destaged once it is released. Another epoch may be taken.
func (g *Group) Committed(e *Epoch, p ident.Point, states map[ident.VolumeID]leaf.State) error {
	return g.outbox.committed(e, p, states)
}

func (o *outbox) committed(e *Epoch, p ident.Point, states map[ident.VolumeID]leaf.State) error {
	if err := o.checkHanded(e); err != nil {
		return err
	}
	if p.End != e.End() {
		return fmt.Errorf("point ends at %d, epoch at %d: %w", p.End, e.End(), ErrArgument)
	}
	if err := o.record(p, states); err != nil {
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
func (o *outbox) record(p ident.Point, states map[ident.VolumeID]leaf.State) error {
	err := o.ledger.update(func(s *checkpoint.State) {
		s.Committed, s.States, s.Sent = p, maps.Clone(states), nil
		s.Shadows = slices.DeleteFunc(s.Shadows, func(h checkpoint.Shadow) bool { return h.End < p.End })
	})
	if err != nil {
		return err
	}
	if err := o.firstSyncs.advance(p.End); err != nil {
		o.logger.Warn("the first sync is complete, but a file of it stays", "reason", err)
	}
	o.shadows.prune()
	o.stacks.notify()
	return nil
}

// Return gives e, which was not sent or is known not to be committed, back to the queue, where it may be merged with
// what follows. It releases e. Returning an epoch that is not handed out only releases it.
func (g *Group) Return(e *Epoch) { g.outbox.returnEpoch(e) }

func (o *outbox) returnEpoch(e *Epoch) {
	if o.checkHanded(e) == nil && o.ledger.read().Sent != nil && o.log.Err() == nil {
		_ = o.ledger.update(func(s *checkpoint.State) { s.Sent = nil }) // a failure latches the group
	}
	o.leave(e)
}

// Leave gives up e like Return, and leaves open whether it is committed: the interval stays frozen until ResolveSent, by this
// process or the next.
func (g *Group) Leave(e *Epoch) { g.outbox.leave(e) }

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
	o.stacks.notify()
}

// ResolveSent decides what a restart left open: whether Ledger().Sent is committed, and then with which state hashes.
// Durable on return. ErrArgument when nothing is open.
func (g *Group) ResolveSent(committed bool, states map[ident.VolumeID]leaf.State) error {
	return g.outbox.resolveSent(committed, states)
}

func (o *outbox) resolveSent(committed bool, states map[ident.VolumeID]leaf.State) error {
	sent := o.ledger.read().Sent
	if sent == nil {
		return fmt.Errorf("nothing was sent: %w", ErrArgument)
	}
	if committed {
		return o.record(*sent, states)
	}
	return o.ledger.update(func(s *checkpoint.State) { s.Sent = nil })
}
