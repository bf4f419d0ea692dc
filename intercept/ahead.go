package intercept

import (
	"context"
	"fmt"
)

// Ahead returns the epoch that follows e, so that it can be packaged while e is being sent. e must be the epoch that is handed
// out. The Old views of the result show the state at the end of e. The result does not count as handed out until Promote is
// called, after e is committed. If e is not committed, the result must be passed to Return before e is.
//
// Ahead does not wait. It returns nil if nothing is sealed, and while the log overflows, because each epoch in flight could
// then need its own shadow.
func (g *Group) Ahead(ctx context.Context, e *Epoch) (*Epoch, error) { return g.outbox.ahead(ctx, e) }

func (o *outbox) ahead(ctx context.Context, e *Epoch) (*Epoch, error) {
	if err := o.checkHanded(e); err != nil {
		return nil, err
	}
	if e.layer == nil || !o.sealer.currentSpan().committedBy(e.end) {
		return nil, nil
	}
	next := o.gatherAfter(e)
	if next == nil && e.firstSyncContinues() { // the first sync has data to send even if no host writes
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
			next := &Epoch{shadows: o.shadows, first: l.first, end: l.end, name: l.name, sealedAt: l.sealedAt, layer: l, before: e.after, after: l.after,
				old: o.content.pinLocked(e.end, e.after), new: o.content.pinLocked(l.end, l.after)}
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

// Promote hands out an epoch that Ahead returned, as Next would. It returns ErrArgument unless the epoch directly follows the
// last commit.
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
