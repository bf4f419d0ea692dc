package intercept

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
)

// roundMark is the name in the seal record that ends a round. It makes the end a named point for
// the log, the merger and the shadows, but it is not sent, and a later round supersedes it.
const roundMark = "/round"

// FirstRound is the value of Rounds.PartialUpTo until the first round is sealed.
const FirstRound ident.Seq = math.MaxUint64

// ErrRoundOpen is returned for a named point while the volumes hold part of a round. It wraps
// ErrBusy.
var ErrRoundOpen = fmt.Errorf("the volumes hold part of a round: %w", ErrBusy)

// Rounds configures a group whose volumes are consistent only at the end of a round, because they
// are a copy that is updated out of order. Next then hands out only epochs that end where no round
// is open, however the log is merged, overflows or is recovered. Rounds that are waiting are merged
// like other epochs, but the newest is never merged with an open one.
//
// The first copy is the exception, because there is no earlier state to protect: it is sent while
// it arrives, in epochs whose volumes are all Partial. For the other exception, see
// Group.StageRound.
type Rounds struct {
	PartialUpTo ident.Seq `json:"partial_up_to"` // epochs that end here or earlier belong to the first copy
	Began       time.Time `json:"began"`         // a time before the moment of the first round
}

// roundEnds is the part of the state of rounds that the stacks lock guards.
type roundEnds struct {
	Rounds
	on     bool
	newest ident.Seq // end of the newest round whose seal is durable; 0 if no layer or shadow had one at the start
	stage  ident.Seq // where StageRound lets an epoch end inside the open round; 0: nowhere
	resume ident.Seq // end of an epoch whose upload has begun, also without rounds; 0: none (resumefile.go)
}

// partial reports whether an epoch that ends at end belongs to the first copy.
func (r *roundEnds) partial(end ident.Seq) bool { return r.on && end <= r.PartialUpTo }

// mayEnd reports whether an epoch may end at the seal with this name and position.
func (r *roundEnds) mayEnd(name string, end ident.Seq) bool {
	return !r.on || name != "" || r.partial(end) || end == r.stage
}

// keepsEnd reports whether the state at the end of l must be preserved until it is committed.
func (r *roundEnds) keepsEnd(l *layer) bool {
	named := l.name != "" && l.name != roundMark
	return named || r.endsNewest(l) || r.resumesAt(l.end)
}

// resumesAt reports whether the next epoch should end at end, so that its upload can continue.
func (r *roundEnds) resumesAt(end ident.Seq) bool { return end != 0 && end == r.resume }

// endsNewest reports whether l ends the newest round. Such a layer is kept small, and stays in the
// log for as long as it fits: once it is destaged, only a shadow preserves the round, and the few
// shadows are freed only by a commit.
func (r *roundEnds) endsNewest(l *layer) bool { return l.name == roundMark && l.end >= r.newest }

// keepsEnd is roundEnds.keepsEnd for a caller that does not hold the lock.
func (s *stacks) keepsEnd(l *layer) bool {
	s.Lock()
	defer s.Unlock()
	return s.rounds.keepsEnd(l)
}

// roundEnds returns a copy of the state of rounds.
func (s *stacks) roundEnds() roundEnds {
	s.Lock()
	defer s.Unlock()
	return s.rounds
}

// HasRounds reports whether SetRounds has been called since the group was opened.
func (g *Group) HasRounds() bool { return g.stacks.roundEnds().on }

// NeedsRounds reports whether the group has replicated in rounds before, and SetRounds has not been
// called since it was opened. Next could then hand out part of a round.
func (g *Group) NeedsRounds() bool { return g.ledger.inRounds() && !g.HasRounds() }

func (lg *ledger) inRounds() bool {
	lg.Lock()
	defer lg.Unlock()
	return lg.state.InRounds
}

// SetRounds makes the group replicate in rounds until it is closed. The setting is not persistent:
// after a restart it must be set again before the first call of Next. No write may be in progress.
// Unless the log ends with a sealed round, a round counts as open. moment is the time of the last
// sealed round, or zero.
func (g *Group) SetRounds(r Rounds, moment time.Time) {
	if !g.ledger.inRounds() {
		_ = g.ledger.update(func(s *checkpoint.State) { s.InRounds = true }) // an error fails the group, which then accepts no round
	}

	s, staged := g.sealer, g.Ledger().Staged()
	s.Lock()
	defer s.Unlock()

	since, _ := g.log.Since()
	g.stacks.Lock()
	defer g.stacks.Unlock()

	ends := roundEnds{Rounds: r, on: true, resume: g.stacks.rounds.resume}
	var named ident.Seq
	s.moment = moment

	note := func(name string, end ident.Seq, at time.Time) {
		if name != "" && end > named {
			named, s.moment = end, at
		}
		if name == roundMark {
			ends.newest = max(ends.newest, end)
		}
	}

	for _, sh := range *g.shadows.chain.Load() {
		note(sh.name, sh.end, sh.sealedAt)
	}

	for _, l := range g.stacks.current.Load().layers {
		note(l.name, l.end, l.sealedAt)
	}

	s.roundOpen = since.Records > 0 || s.end != named && (staged || s.end != g.ledger.committedEnd()) || ends.partial(s.end)
	g.stacks.rounds = ends
	g.stacks.notifyLocked()
}

// BeginRound must be called before the first change of a round. A round that is given up stays
// open, and the next one continues it.
func (g *Group) BeginRound() {
	g.sealer.Lock()
	defer g.sealer.Unlock()
	g.sealer.roundOpen = true
}

// RoundOpen reports whether the volumes may hold part of a round.
func (g *Group) RoundOpen() bool {
	g.sealer.Lock()
	defer g.sealer.Unlock()
	return g.sealer.roundOpen
}

// SealRound ends the open round as a point with the given time, and returns its end once it is
// durable. No write may be in progress. For the first round it first calls store with the Rounds
// that SetRounds must be given from then on.
func (g *Group) SealRound(moment time.Time, store func(Rounds) error) (ident.Seq, error) {
	s := g.sealer
	s.Lock()
	defer s.Unlock()

	if err := g.log.Err(); err != nil {
		return 0, deviceError(err)
	}

	if r := g.stacks.roundEnds(); r.PartialUpTo == FirstRound {
		r.PartialUpTo = g.log.Watermark()
		if err := store(r.Rounds); err != nil {
			return 0, err
		}
		g.stacks.Lock()
		g.stacks.rounds.Rounds = r.Rounds
		g.stacks.Unlock()
	}

	if !moment.After(s.moment) { // the provider replaces a time that goes backwards with its own
		moment = s.moment.Add(1)
	}

	end, err := s.finishLocked(s.logSeal(roundMark, moment))
	if err != nil {
		return 0, err
	}
	if err := g.log.Sync(end); err != nil {
		return 0, deviceError(err)
	}

	s.roundOpen, s.moment = false, moment
	g.stacks.Lock()
	defer g.stacks.Unlock()

	g.stacks.rounds.newest = end
	g.stacks.notifyLocked()
	return end, nil
}

// LastSeq returns the sequence number of the last complete record in the log.
func (g *Group) LastSeq() ident.Seq { return g.log.Watermark() }

// markLocked returns the name and the time for a seal that was requested with the given name.
// Between rounds, the volumes still show the moment of the last one, and every seal may end an
// epoch.
func (s *sealer) markLocked(name string) (string, time.Time) {
	if !s.stacks.roundEnds().on || s.roundOpen {
		return name, s.now()
	}
	if name == "" {
		name = roundMark
	}
	if s.moment.IsZero() {
		return name, s.now()
	}
	s.moment = s.moment.Add(1)
	return name, s.moment
}

// heldLocked reports whether what is written now cannot be committed before the open round is
// sealed.
func (s *sealer) heldLocked() bool {
	return s.roundOpen && s.stacks.roundEnds().PartialUpTo != FirstRound
}

// namedAfterLocked reports whether a shadow or a complete layer preserves a named point or a round
// after end. The stacks must be locked.
func (sh *shadows) namedAfterLocked(end ident.Seq) bool {
	return slices.ContainsFunc(*sh.chain.Load(), func(s *shadow) bool { return s.name != "" && s.end > end }) ||
		slices.ContainsFunc(sh.stacks.current.Load().layers, func(l *layer) bool { return l.complete.Load() && l.name != "" && l.end > end })
}

// labelRound hides the round mark of e, and marks e if it belongs to the first copy or must be
// staged.
func (o *outbox) labelRound(e *Epoch) {
	if r := o.stacks.roundEnds(); r.on && e.name == "" && !r.partial(e.end) && o.shadows.dir.lacksContent() {
		o.sealer.Lock()
		e.staged, e.sealedAt = true, o.sealer.moment
		o.sealer.Unlock()
	}

	if e.name == roundMark {
		e.name = ""
	}

	r := o.stacks.roundEnds()
	if e.firstRound = r.partial(e.first); r.partial(e.end) {
		// The provider's times never go backwards, so these must precede the moment of the first
		// round.
		e.partial, e.sealedAt = true, r.Began.Add(time.Duration(e.end))
	}
}

// InFirstRound reports whether e has writes of the first copy of a group with rounds. That includes
// the epoch that completes the copy.
func (e *Epoch) InFirstRound() bool { return e.firstRound }
