package intercept

import (
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

// FirstWrite returns when the first record of the epoch arrived, by the gateway's clock. The
// volumes did not change between the previous point and that time. It is zero if that is not
// certain.
func (e *Epoch) FirstWrite() time.Time { return e.firstWrite }

// FirstWriteAfter returns when the first record after the newest commit arrived, by the gateway's
// clock, or the zero time if there is no such record. known is false if p is not the newest commit,
// or if the time is not certain.
func (g *Group) FirstWriteAfter(p ident.Point) (at time.Time, known bool) {
	unsealed, next := g.log.Since()
	if g.Ledger().Committed != p || g.ledger.inRounds() {
		return time.Time{}, false
	}

	g.stacks.Lock()
	defer g.stacks.Unlock()

	first := p.End + 1
	switch {
	case !g.outbox.seesAllWritesLocked(first):
		return time.Time{}, false
	case next == first:
		return time.Time{}, true
	case g.stacks.topLocked().first == first:
		at = onClock(unsealed.Began, g.opt.Now())
	default:
		at = g.outbox.arrivalLocked(first)
	}

	return at, !at.IsZero()
}

// seesAllWritesLocked reports whether the log has seen each change since the point before the
// record first at the moment when it was made. A machine changes between its rounds, and a restart
// loses the times of the records, and possibly writes that were not flushed.
func (o *outbox) seesAllWritesLocked(first ident.Seq) bool {
	return !o.stacks.rounds.on && first > o.openedAt+1
}

// arrivalLocked returns when the first record of a sealed epoch arrived, or the zero time if that
// is not certain. The stacks must be locked.
func (o *outbox) arrivalLocked(first ident.Seq) time.Time {
	if !o.seesAllWritesLocked(first) {
		return time.Time{}
	}

	for _, l := range o.stacks.current.Load().layers {
		if l.first == first {
			return l.began
		}
	}

	if destaged := o.arrivals.upTo(first); destaged.Seq == first {
		return destaged.At
	}
	return time.Time{}
}
