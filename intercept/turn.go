package intercept

import (
	"sync/atomic"

	"github.com/weirstor/weir/intercept/ident"
)

// turnBytesMin is the size below which the pending part of a first round needs no turn. The creation
// of a machine's volumes is thus committed at once.
const turnBytesMin = 1 << 20

// AskTurn reports whether the group may send the next part of a first copy now. round is true for
// the first round of a machine, and false for the first sync of a volume. Next and NextAfter call it
// without holding a lock.
type AskTurn func(round bool) bool

// SetAskTurn makes the group's first copies wait for their turns. While ask refuses, epochs carry the
// hosts' writes but no piece of a first sync, and no epoch of a first round is handed out. The group
// asks again after TurnChanged, and in each call of Next. If ask is nil, nothing waits.
func (g *Group) SetAskTurn(ask AskTurn) {
	if ask == nil {
		g.outbox.turn.Store(nil)
		return
	}
	g.outbox.turn.Store(&turnAsker{ask: ask, pending: g.Pending})
}

// TurnChanged makes a call of Next that is waiting ask for the turn again. It does not block.
func (g *Group) TurnChanged() { g.stacks.notify() }

// FirstRoundState reports whether the provider lacks a part of the group's first round, and whether
// that round is sealed.
func (g *Group) FirstRoundState() (uncommitted, sealed bool) {
	r := g.stacks.roundEnds()
	return r.partial(g.ledger.committedEnd() + 1), r.PartialUpTo != FirstRound
}

// turnGate holds back the first copies of a group. The zero value holds nothing back.
type turnGate struct{ atomic.Pointer[turnAsker] }

type turnAsker struct {
	ask     AskTurn
	pending func() Pending
}

// allowsPiece reports whether the next epoch may carry a piece of a first sync.
func (t *turnGate) allowsPiece() bool {
	asker := t.Load()
	return asker == nil || asker.ask(false)
}

// waitsForTurn reports whether the epoch that follows after belongs to a first round, and must not be
// handed out yet.
func (o *outbox) waitsForTurn(after ident.Seq) bool {
	asker, rounds := o.turn.Load(), o.stacks.roundEnds()
	if asker == nil || !rounds.partial(after+1) {
		return false
	}

	p := asker.pending()
	little := !p.Overflow && p.Bytes+p.ActiveBytes < turnBytesMin
	return !little && !asker.ask(true)
}
