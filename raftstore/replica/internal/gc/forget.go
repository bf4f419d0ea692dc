package gc

import (
	"errors"

	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Forgetter removes the points that are not kept from the index. The workers own it, and call it with the work of the group locked,
// which has all of its state. Blocks die by that, so it calls the compactor and the deleter.
type Forgetter struct {
	s          *store.Store
	disksKnown func(*group.Group) bool // until then a disk may need any point
	compactor  *Compactor
	deleter    *Deleter
}

// NewForgetter returns a Forgetter. disksKnown reports whether the standby disks of a group have pinned the points that they need.
func NewForgetter(s *store.Store, c *Compactor, d *Deleter, disksKnown func(*group.Group) bool) *Forgetter {
	return &Forgetter{s: s, disksKnown: disksKnown, compactor: c, deleter: d}
}

// Step forgets what Reconcile and Forget have asked for, as far as it is not needed.
func (f *Forgetter) Step(g *group.Group) error {
	if !f.disksKnown(g) {
		return nil
	}
	todo, recheck, left := g.TakeExpired()
	var failed error
	if recheck && left { // no next point comes to remove what a crash has left of one
		if failed = f.s.Index.ForgetUnfinished(g.ID()); failed == nil {
			failed = f.free()
		}
	}
	if recheck {
		var have []uint64
		err := f.s.Index.Points.Numbers(g.ID(), func(n uint64, forgetting bool) error {
			if !forgetting {
				have = append(have, n)
			}
			if g.ShouldForget(n, forgetting) {
				todo = append(todo, n)
			}
			return nil
		})
		if err != nil {
			return errors.Join(failed, err)
		}
		g.FindGaps(have)
	}
	return errors.Join(failed, f.forget(g, todo))
}

// forgetsMax is how many points are forgotten in one step. A shorter retention rule may drop very many, and new points must not
// wait for all of them.
const forgetsMax = 64

func (f *Forgetter) forget(g *group.Group, numbers []uint64) error {
	var later []uint64
	forgot := 0
	var err error
	for ; len(numbers) > 0 && forgot < forgetsMax && err == nil && f.s.Ctx.Err() == nil; numbers = numbers[1:] {
		n := numbers[0]
		if g.Needed(n) {
			later = append(later, n)
			continue
		}
		if err = f.forgetOne(g, n); err != nil {
			later = append(later, n)
		}
		forgot++
	}
	g.ReturnExpired(append(later, numbers...))
	if forgot == 0 || err != nil {
		return err
	}
	if len(numbers) > 0 {
		g.Schedule()
	}
	return f.free()
}

// free gives back the room of blocks that have died.
func (f *Forgetter) free() error {
	f.compactor.Signal()
	return f.deleter.DeleteDead()
}

func (f *Forgetter) forgetOne(g *group.Group, number uint64) error {
	forget := f.s.Index.Forget
	if g.BeginForget(number) {
		forget = f.s.Index.ForgetLast
	}
	if err := forget(g.ID(), number, g.CountForget); err != nil && !store.IsNoPoint(err) {
		return err
	}
	return nil
}
