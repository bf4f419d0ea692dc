package intercept

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// Abandon lets later epochs extend beyond the end of e, which cannot be sent because of ErrGivenUp.
// They contain the writes that have replaced the missing content. e must be known not to be
// committed, and the caller must then call Requeue.
func (g *Group) Abandon(e *Epoch) {
	if g.stacks.skip(e.end) && e.name != "" {
		g.opt.Logger.Warn("a snapshot is dropped, because neither the gateway nor the provider has all of its content", "name", e.name)
	}
}

// foldAbandoned removes a shadow at which no epoch will end, if there is one. The checkpoint has
// space for only a few shadows, and any number of epochs may be abandoned between two commits.
// committed is the result of holdCommitted.
func (sh *shadows) foldAbandoned(committed ident.Seq) error {
	chain := *sh.chain.Load()
	sh.stacks.Lock()
	i := slices.IndexFunc(chain, sh.abandonedLocked)
	sh.stacks.Unlock()

	if i < 0 {
		return nil
	}

	s := chain[i]
	if i > 0 && chain[i-1].end >= committed { // before the first commit, no earlier point is kept
		if err := chain[i-1].inherit(sh.dir, s); err != nil {
			return fmt.Errorf("shadow %d: %w", s.id, err)
		}
	}

	return sh.remove(s)
}

// abandonedLocked reports whether s can be folded into the shadow before it. The stacks must be
// locked.
func (sh *shadows) abandonedLocked(s *shadow) bool {
	sent, committed := sh.ledger.ends()
	if s.end > sh.stacks.skipped || s.end <= max(committed, sent) || s.name != "" || sh.stacks.rounds.on {
		return false
	}

	for p := range sh.stacks.views {
		if committed < p.end && p.end <= s.end {
			return false
		}
	}

	for _, v := range s.table.volumes {
		if f := s.file(v.Number); f != nil && f.leaves.Default() == leaf.DefaultBad { // only this table says that a list was lost
			return false
		}
	}

	return true
}

// inherit adds the entries that s lacks from next, the shadow after it, without their content. They
// are durable after the next update of the checkpoint.
func (s *shadow) inherit(dir *groupDir, next *shadow) error {
	for i := range s.table.volumes {
		info := &s.table.volumes[i]
		from := next.file(info.Number)
		if from == nil {
			continue
		}

		to, err := s.create(dir, info)
		if err != nil {
			return err
		}
		if err := copyEntries(context.Background(), to.leaves, from.leaves, info.Size, keepEntries); err != nil {
			return err
		}
		if err := to.syncLeaves(); err != nil {
			return err
		}
	}

	return nil
}

// remove takes s out of the chain and the checkpoint in one update, unless an epoch has come to
// need it, and deletes its files.
func (sh *shadows) remove(s *shadow) error {
	sh.Lock()
	defer sh.Unlock()

	removed := false
	err := sh.ledger.update(func(st *checkpoint.State) {
		sh.stacks.Lock()
		defer sh.stacks.Unlock()
		removed = sh.abandonedLocked(s)
		if !removed {
			return
		}
		st.Shadows = slices.DeleteFunc(st.Shadows, func(h checkpoint.Shadow) bool { return h.ID == s.id })
		rest := slices.DeleteFunc(slices.Clone(*sh.chain.Load()), func(other *shadow) bool { return other == s })
		sh.chain.Store(&rest)
	})

	if !removed {
		return err
	}

	sh.reading.Lock() // readers of earlier points may still use the previous chain
	defer sh.reading.Unlock()

	if err != nil { // the stored checkpoint may still list the files
		s.close()
		return err
	}

	s.discard(sh.dir)
	return nil
}
