package replica

import (
	"fmt"
	"math"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// Reconcile tells which points of the group are kept, by number ascending: at start, after SetDisks, and whenever points
// were deleted. Newer entries that are not taken in yet are taken in; points that are not kept are forgotten by a worker,
// except the newest one, those that a disk of this node needs, and those above the last kept one: the newest point of a group is
// never deleted, so the caller did not know of them. Without any kept point the group is none of this node's any more: what
// is queued is dropped, and the newest point goes too.
func (s *Set) Reconcile(id ident.GroupID, kept []Entry) {
	g, err := s.group(id)
	if err != nil {
		s.opt.Logger.Error("replica: reconcile", "group", id, "err", err)
		return
	}
	numbers := make(map[uint64]bool, len(kept))
	for _, e := range kept {
		numbers[e.Number] = true
	}
	g.mu.Lock()
	g.kept, g.recheck, g.told, g.drop = numbers, true, math.MaxUint64, nil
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
	s.queue.add(g)
}

// Groups returns the groups of which the set has something.
func (s *Set) Groups() []ident.GroupID {
	var out []ident.GroupID
	for _, g := range s.allGroups() {
		out = append(out, g.id)
	}
	return out
}

// Forget tells that single points, by number, are not kept any more. It is Reconcile for those who know what changed.
func (s *Set) Forget(id ident.GroupID, numbers ...uint64) {
	g, err := s.group(id)
	if err != nil {
		s.opt.Logger.Error("replica: forget", "group", id, "err", err)
		return
	}
	g.mu.Lock()
	g.drop = append(g.drop, numbers...)
	for _, n := range numbers {
		delete(g.kept, n)
	}
	g.mu.Unlock()
	s.queue.add(g)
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

// forgetStep forgets what Reconcile and Forget have asked for, as far as it is not needed.
func (g *group) forgetStep() error {
	if !g.s.disksKnown(g) {
		return nil
	}
	g.mu.Lock()
	todo, recheck := g.drop, g.recheck && g.kept != nil
	g.drop, g.recheck = nil, g.recheck && !recheck
	g.mu.Unlock()
	if recheck {
		err := g.s.index.Numbers(g.id, func(n uint64, forgetting bool) error {
			g.mu.Lock()
			defer g.mu.Unlock()
			if g.goneLocked(n) || forgetting && g.newest != nil && n <= g.newest.Number { // one above is removed before the next point
				todo = append(todo, n)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return g.forget(todo)
}

// forgetsMax is how many points are forgotten in one step. A shorter retention rule may drop very many, and new points must not
// wait for all of them.
const forgetsMax = 64

func (g *group) forget(numbers []uint64) error {
	var later []uint64
	forgot := 0
	var err error
	for ; len(numbers) > 0 && forgot < forgetsMax && err == nil && g.s.ctx.Err() == nil; numbers = numbers[1:] {
		n := numbers[0]
		if g.needed(n) {
			later = append(later, n)
			continue
		}
		if err = g.forgetOne(n); err != nil {
			later = append(later, n)
		}
		forgot++
	}
	g.mu.Lock()
	g.drop = slices.Concat(later, numbers, g.drop)
	g.mu.Unlock()
	if forgot == 0 || err != nil {
		return err
	}
	if len(numbers) > 0 {
		g.s.queue.add(g)
	}
	g.s.compactor.signal()
	return g.s.sweep()
}

func (g *group) forgetOne(number uint64) error {
	g.mu.Lock()
	forget := g.s.index.Forget
	if g.newest == nil || g.newest.Number <= number {
		forget = g.s.index.ForgetLast
	}
	if g.newest != nil && g.newest.Number == number {
		g.newest = nil
	}
	g.mu.Unlock()
	if err := forget(g.id, number, func() { g.forgets.Add(1) }); err != nil && !isNoPoint(err) {
		return err
	}
	return nil
}

// sweep deletes store packs without a live block. What the packs were deleted for is made durable before. After an error the next
// sweep tries those again that are left.
func (s *Set) sweep() error {
	dead := slices.DeleteFunc(s.index.TakeDead(), storepack.IsShared) // those are the cluster's to delete
	if len(dead) == 0 {
		return nil
	}
	err := s.index.Sync()
	for _, no := range dead {
		if err != nil {
			s.index.PutDead(no)
			continue
		}
		err = s.sweepPack(no)
	}
	return err
}

// sweepPack deletes a store pack if it has no live block and is not written to any more.
func (s *Set) sweepPack(no uint32) error {
	if s.store.Size(no) > 0 && !s.store.Closed(no) {
		s.index.PutDead(no)
		return nil
	}
	if s.index.PackUsage(no).Live > 0 { // what was appended to it last has come into the index since it was taken for dead
		return nil
	}
	if s.shared != nil {
		if s.store.Closed(no) && s.shared.rest(no, s.store.Size(no)) {
			return nil
		}
	} else if s.store.Closed(no) {
		if err := s.saveNotes(no); err != nil {
			s.opt.Logger.Warn("replica: notes of a store pack are not kept; the index can not be made anew for all points", "pack", no, "err", err)
		}
	}
	return s.collect(no)
}

// collect deletes a store pack without a live block, or has that tried again.
func (s *Set) collect(no uint32) error {
	gone, err := s.store.Delete(no)
	if err == nil && gone {
		err = s.index.DropPack(no)
	} else {
		s.index.PutDead(no)
	}
	if err != nil {
		return fmt.Errorf("replica: collect store pack %d: %w", no, err)
	}
	return nil
}
