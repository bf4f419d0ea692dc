package status

import (
	"cmp"
	"sync"
	"time"

	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/pack"
)

const (
	// packOrphanAge is how long a pack that no point needs is left alone: a gateway may be about to commit it. One that
	// takes longer is asked to send the pack again.
	packOrphanAge = time.Hour
)

// orphanTracker finds wire packs that no point needs: put and never committed, or left over when a deletion was passed over.
// Safe for concurrent use.
type orphanTracker struct {
	mu   sync.Mutex
	seen map[pack.ID]time.Time // unneeded packs, and when they were first found so
}

func newOrphanTracker() *orphanTracker { return &orphanTracker{seen: make(map[pack.ID]time.Time)} }

// find returns packs that have been here unneeded for at least age, at most limit of them.
func (s *orphanTracker) find(have []pack.Ref, needed func(pack.ID) bool, now time.Time, age time.Duration, limit int) []pack.ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := make(map[pack.ID]time.Time)
	var old []pack.ID
	for _, ref := range have {
		if needed(ref.ID) {
			continue
		}
		since, known := s.seen[ref.ID]
		if !known {
			since = now
		}
		next[ref.ID] = since
		if now.Sub(since) >= age && len(old) < limit {
			old = append(old, ref.ID)
		}
	}
	s.seen = next
	return old
}

// orphanPacks lists this node's strays for the leader.
func (rp *Reporter) orphanPacks() []pack.ID {
	var old []pack.ID
	have := rp.store.Packs.List()
	rp.raft.Read(func(st *meta.State) {
		old = rp.orphans.find(have, st.Packs.Referenced, time.Now(), cmp.Or(rp.opt.OrphanAge, packOrphanAge), members.StraysPerReport)
	})
	return old
}
