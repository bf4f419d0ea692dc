package gc

import (
	"errors"

	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Forgetter removes the points that are no longer retained from the index. That frees blocks, so it
// then calls the Compactor and the Deleter. All its state is in the groups.
type Forgetter struct {
	s          *store.Store
	disksKnown func(*group.Group) bool // until this is true, a standby disk may need any point
	compactor  *Compactor
	deleter    *Deleter
	gapsFound  func()
}

// NewForgetter returns a Forgetter. disksKnown reports whether the standby disks of a group have
// pinned the points that they need. gapsFound is called when a group lacks retained points, and
// must not block.
func NewForgetter(s *store.Store, c *Compactor, d *Deleter, disksKnown func(*group.Group) bool, gapsFound func()) *Forgetter {
	return &Forgetter{s: s, disksKnown: disksKnown, compactor: c, deleter: d, gapsFound: gapsFound}
}

// Step forgets the group's expired points, except those that are still needed. The caller holds the
// group's work lock.
func (f *Forgetter) Step(g *group.Group) error {
	if !f.disksKnown(g) {
		return nil
	}

	todo, recheck, left := g.TakeExpired()
	var failed error
	if recheck && left { // no later point will clean up an ingestion that a crash interrupted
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
		if len(g.MissingPoints().Gaps) > 0 {
			f.gapsFound()
		}
	}

	forgetErr := f.forget(g, todo)
	return errors.Join(failed, forgetErr)
}

// forgetsMax limits the points that one step forgets. A shortened retention policy can expire very
// many points, and new points must not wait for all of them.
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

// free reclaims the space of dead blocks.
func (f *Forgetter) free() error {
	f.compactor.Signal()
	return f.deleter.DeleteDead()
}

func (f *Forgetter) forgetOne(g *group.Group, number uint64) error {
	if g.Retains(number) { // the point has been assembled since it expired, unless only a part of it is there
		if _, err := f.s.Index.Points.Point(g.ID(), number); !store.IsNoPoint(err) {
			return err
		}
	}

	forget := f.s.Index.Forget
	if g.BeginForget(number) {
		forget = f.s.Index.ForgetLast
	}
	if err := forget(g.ID(), number, g.CountForget); err != nil && !store.IsNoPoint(err) {
		return err
	}
	return nil
}
