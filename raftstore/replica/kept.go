package replica

import (
	"math"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
)

// Reconcile tells which points of the group are kept, by number ascending: at start, after SetDisks, and whenever points
// were deleted. Newer entries that are not taken in yet are taken in; points that are not kept are forgotten by a worker,
// except the newest one, those that a disk of this node needs, and those above the last kept one: the newest point of a group is
// never deleted, so the caller did not know of them. Without any kept point the group is none of this node's any more: what
// is queued is dropped, and the newest point goes too.
func (s *Set) Reconcile(id ident.GroupID, kept []Entry) {
	g, err := s.groups.get(id)
	if err != nil {
		s.stores.opt.Logger.Error("replica: reconcile", "group", id, "err", err)
		return
	}
	numbers := make(map[uint64]bool, len(kept))
	for _, e := range kept {
		numbers[e.Number] = true
	}
	g.mu.Lock()
	g.kept, g.recheck, g.told, g.unkept = numbers, true, math.MaxUint64, nil
	if len(kept) > 0 {
		g.told = kept[len(kept)-1].Number
	}
	if g.left = len(kept) == 0; g.left {
		g.queue, g.err = nil, nil
		g.tellLocked()
	}
	g.mu.Unlock()
	for _, e := range kept {
		g.advance(e)
	}
	g.schedule()
}

// Groups returns the groups of which the set has something.
func (s *Set) Groups() []ident.GroupID {
	var out []ident.GroupID
	for _, g := range s.groups.all() {
		out = append(out, g.id)
	}
	return out
}

// Forget tells that single points, by number, are not kept any more. It is Reconcile for those who know what changed.
func (s *Set) Forget(id ident.GroupID, numbers ...uint64) {
	g, err := s.groups.get(id)
	if err != nil {
		s.stores.opt.Logger.Error("replica: forget", "group", id, "err", err)
		return
	}
	g.mu.Lock()
	g.unkept = append(g.unkept, numbers...)
	for _, n := range numbers {
		delete(g.kept, n)
	}
	g.mu.Unlock()
	g.schedule()
}

// goneLocked reports whether the point is not kept, by the last Reconcile.
func (g *group) goneLocked(number uint64) bool {
	return g.kept != nil && !g.kept[number] && number <= g.told
}

// needed reports whether the point must stay, and why for the time being only: it is the newest, or a disk needs it.
func (g *group) needed(number uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.left && (g.newest == nil || number >= g.newest.Number) {
		return true
	}
	for _, pins := range g.pins {
		if slices.Contains(pins, number) {
			return true
		}
	}
	return false
}
