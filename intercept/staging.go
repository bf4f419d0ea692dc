package intercept

import "github.com/weirstor/weir/intercept/ident"

// StageRound lets the writes of the open round so far be committed, so that a group with HashesOnly
// can free their space. Their epoch is Staged, unless it belongs to the first copy. It does nothing
// while an earlier round is not committed or the group is Stalled. No write may be in progress.
func (g *Group) StageRound() error {
	s := g.sealer
	s.Lock()
	defer s.Unlock()

	if !s.roundOpen || g.LocalCopy() != HashesOnly || g.Stalled() || g.stacks.roundEnds().newest > g.ledger.committedEnd() {
		return nil
	}

	if since, _ := g.log.Since(); since.Records > 0 {
		if _, err := s.sealLocked(""); err != nil {
			return err
		}
	}

	if s.heldLocked() {
		g.stacks.setStage(s.end)
	}
	return nil
}

func (s *stacks) setStage(end ident.Seq) {
	s.Lock()
	defer s.Unlock()
	if s.rounds.stage != end {
		s.rounds.stage = end
		s.notifyLocked()
	}
}

// Staging reports whether part of a round is staged at the provider, or is on its way there.
func (g *Group) Staging() bool {
	l := g.Ledger()
	return l.Staged() || g.stacks.roundEnds().stage > l.Committed.End
}

// Staged reports whether e ends inside a round. Its commit must leave the provider's volumes
// unchanged, and put the writes into staging volumes (ident.VolumeID.Staging). SealedAt is then the
// moment of the previous round, or zero.
func (e *Epoch) Staged() bool { return e.staged }

// Staged reports whether the newest commit was that of a staged epoch. The Old views of the next
// epoch then differ from the provider's volumes.
func (l Ledger) Staged() bool {
	for id := range l.States {
		if id.IsStaging() {
			return true
		}
	}
	return false
}
