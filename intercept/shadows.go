package intercept

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// shadows guards the chain of shadows, ordered by their ends. To read a block at a point, use the first shadow at or after the
// point that has the block, or else the base. A shadow stays in the chain while the ledger lists it or a view needs it.
type shadows struct {
	dir    *groupDir
	ledger *ledger
	stacks *stacks

	sync.Mutex // serializes changes to the chain with the matching checkpoint updates
	chain      atomic.Pointer[[]*shadow]
}

func newShadows(f *groupDir, lg *ledger, st *stacks, stored []checkpoint.Shadow) *shadows {
	sh := &shadows{dir: f, ledger: lg, stacks: st}
	var chain []*shadow
	for i := range stored {
		chain = append(chain, openShadow(&stored[i]))
	}
	sh.chain.Store(&chain)
	return sh
}

// add appends a shadow for the current state of the base. It records the shadow and applies change in one checkpoint update.
func (sh *shadows) add(s *shadow, change func(*checkpoint.State)) error {
	sh.Lock()
	defer sh.Unlock()
	err := sh.ledger.update(func(st *checkpoint.State) {
		s.id = st.NextShadow
		st.NextShadow++
		st.Shadows = append(st.Shadows, checkpoint.Shadow{ID: s.id, End: s.end, Name: s.name,
			SealedAt: s.sealedAt.UnixNano(), NextNumber: s.table.next, Volumes: slices.Clone(s.table.volumes)})
		if change != nil {
			change(st)
		}
	})
	if err != nil {
		return err
	}
	chain := append(slices.Clone(*sh.chain.Load()), s)
	sh.chain.Store(&chain)
	return nil
}

// prune removes the shadows before the last commit that no view needs, and that the destager is not writing.
func (sh *shadows) prune() {
	sh.Lock()
	defer sh.Unlock()
	for _, s := range sh.unneeded() {
		s.discard(sh.dir)
	}
}

// unneeded removes from the chain the shadows that prune discards, and returns them. The shadows must be locked.
func (sh *shadows) unneeded() []*shadow {
	sh.stacks.Lock()
	defer sh.stacks.Unlock()
	needed := sh.ledger.committedEnd()
	if sh.stacks.saving > 0 {
		needed = min(needed, sh.stacks.saving)
	}
	for p := range sh.stacks.views {
		needed = min(needed, p.end)
	}
	chain := *sh.chain.Load()
	keep := 0
	for keep < len(chain) && chain[keep].end < needed {
		keep++
	}
	rest := slices.Clone(chain[keep:])
	sh.chain.Store(&rest)
	return chain[:keep]
}

// keptBeforeLocked returns the newest point before end that must stay readable. It returns 0, the empty state, if nothing needs
// to be kept. The stacks must be locked.
func (sh *shadows) keptBeforeLocked(end ident.Seq) ident.Seq {
	var kept ident.Seq
	consider := func(seq ident.Seq) {
		if seq < end {
			kept = max(kept, seq)
		}
	}
	sent, committed := sh.ledger.ends()
	consider(sent)
	consider(committed)
	for p := range sh.stacks.views {
		consider(p.end)
	}
	for _, s := range *sh.chain.Load() {
		consider(s.end)
	}
	return kept
}

// keptPointLocked returns the shadow of the first uncommitted point at which an epoch must end although the base has advanced
// past it, or nil. Normally that is a named point. If at most one more shadow fits in the checkpoint, the end of a returned
// epoch counts too, because any other end could need a shadow of its own.
func (sh *shadows) keptPointLocked() *shadow {
	chain := *sh.chain.Load()
	crowded := len(chain) >= checkpoint.ShadowsMax-1
	for _, s := range chain {
		if (s.name != "" || crowded) && s.end > sh.ledger.committedEnd() {
			return s
		}
	}
	return nil
}

// keptVolume reports whether a point that must stay readable has the volume.
func (sh *shadows) keptVolume(number uint32) bool {
	for _, s := range *sh.chain.Load() {
		if s.table.find(number) != nil {
			return true
		}
	}
	sh.stacks.Lock()
	defer sh.stacks.Unlock()
	for p := range sh.stacks.views {
		if p.table.find(number) != nil {
			return true
		}
	}
	return false
}

// tableAtLocked returns the volume table at the last committed point.
func (sh *shadows) tableAtLocked(committed ident.Seq) (*table, error) {
	if committed == 0 {
		return new(table), nil
	}
	for _, l := range sh.stacks.current.Load().layers {
		if l.first == committed+1 {
			return l.before, nil
		}
	}
	for _, s := range *sh.chain.Load() {
		if s.end == committed {
			return s.table, nil
		}
	}
	return nil, fmt.Errorf("the state at %d, which is committed, was not kept: %w", committed, ErrNotFound)
}

// read overwrites the blocks in data that a shadow at or after end holds, and marks them in done. data starts at block first
// and may be nil.
func (sh *shadows) read(data []byte, number uint32, first int64, end ident.Seq, done []bool) error {
	entries := make([]leaf.Entry, len(done))
	for _, s := range *sh.chain.Load() {
		info := s.table.find(number)
		if s.end < end || info == nil {
			continue
		}
		b, err := s.file(sh.dir, info, false)
		if err != nil {
			return err
		}
		if b == nil {
			continue
		}
		if err := b.leaves.Load(entries, first); err != nil {
			return err
		}
		for i := 0; i < len(entries); i++ {
			from := i
			for ; i < len(entries) && !done[i] && entries[i].Set(); i++ {
				done[i] = true
			}
			if from == i || data == nil {
				continue
			}
			if err := s.readRun(b, data[from*leaf.BlockSize:i*leaf.BlockSize], first+int64(from), entries[from:i]); err != nil {
				return err
			}
		}
	}
	return nil
}
