package appliance

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/backoff"
)

// moveGuard keeps the moves that a group takes part in apart from work that needs its volumes to stay, and ends them before the group
// closes. It belongs to the group, and calls nothing. The zero value is ready.
type moveGuard struct {
	running sync.WaitGroup

	mu     sync.Mutex
	moves  []*volumeMove
	others int // reverts, and migrations that begin
	closed bool
}

func (x *moveGuard) join(m *volumeMove) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.closed:
		return errStopping
	case x.others > 0:
		return api.Advise(fmt.Errorf("%w: a revert is under way, or a migration begins", api.ErrConflict), "try again when it has ended")
	}
	x.moves = append(x.moves, m)
	x.running.Add(1)
	return nil
}

func (x *moveGuard) leave(m *volumeMove) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.moves = slices.DeleteFunc(x.moves, func(o *volumeMove) bool { return o == m })
	x.running.Done()
}

// exclude refuses while a move runs, and keeps moves out until done is called.
func (x *moveGuard) exclude() (done func(), err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.moves) > 0 {
		return nil, errMoving(x.moves[0].name)
	}
	x.others++
	return func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.others--
	}, nil
}

// idle refuses while a move runs.
func (x *moveGuard) idle() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.moves) > 0 {
		return errMoving(x.moves[0].name)
	}
	return nil
}

// destination names the group that a volume is on its way to; "" if there is none.
func (x *moveGuard) destination(id ident.VolumeID) string {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, m := range x.moves {
		if m.id == id {
			return m.to.name
		}
	}
	return ""
}

func (x *moveGuard) close() error {
	x.mu.Lock()
	x.closed = true
	for _, m := range x.moves {
		m.cancel(fmt.Errorf("%w: one of its groups is being closed", api.ErrUnavailable))
	}
	x.mu.Unlock()
	x.running.Wait()
	return nil
}

func errMoving(volume string) error {
	return api.Advise(fmt.Errorf("%w: volume %s is moving between groups", api.ErrConflict, volume),
		"try again when that has ended; weir volume show %s says where it stands", volume)
}

// leftCopy is what a volume has left in its former group, until its move is finished.
type leftCopy struct {
	intercept.Hidden
	in *group
}

// left lists them. Those of a group that takes no writes wait for the decision about it.
func (g *group) left() (list []leftCopy) {
	for _, h := range g.path.Hidden() {
		if h.Left && g.path.Err() == nil {
			list = append(list, leftCopy{h, g})
		}
	}
	return list
}

func (s *groupSet) left() (list []leftCopy) {
	for _, g := range s.serving() {
		list = append(list, g.left()...)
	}
	return list
}

// leftBy returns what a volume, given by name or UUID, has left; nil: nothing.
func (s *groupSet) leftBy(volume string) *leftCopy {
	for _, c := range s.left() {
		if c.Name == volume || isUUID(volume, c.ID.UUID) {
			return &c
		}
	}
	return nil
}

// stranded is the error for a volume of which only this copy is found.
func (c *leftCopy) stranded() error {
	return api.Advise(fmt.Errorf("%w: volume %s has left group %s, and the group that it moved to is damaged or gone", api.ErrUnavailable, c.Name, c.in.name),
		"repair or restore that group; if it does not bring the volume, take it back as it left: weir volume move %s --group %s", c.Name, c.in.name)
}

// unmoved refuses while a move runs that the group takes part in, or it has what a volume left.
func (g *group) unmoved() error {
	if left := g.left(); len(left) > 0 {
		return errMoving(left[0].Name)
	}
	return g.moves.idle()
}

// excludeMoves is moveGuard.exclude that also knows of the moves that wait to be finished.
func (s *groupSet) excludeMoves(g *group) (done func(), err error) {
	if done, err = g.moves.exclude(); err != nil {
		return nil, err
	}
	for _, c := range s.left() {
		if c.in == g || volumeIn(g.path, c.ID.String()) != nil {
			done()
			return nil, errMoving(c.Name)
		}
	}
	return done, nil
}

// staying refuses a volume of g whose move is not finished.
func (s *groupSet) staying(g *group, v *intercept.Volume) error {
	if g.moves.destination(v.ID()) != "" || s.leftBy(v.ID().String()) != nil {
		return errMoving(v.Name())
	}
	return nil
}

// awaitDisksMoved returns when the standby disks of a volume belong to its present group.
func (s *groupSet) awaitDisksMoved(ctx context.Context, v *intercept.Volume) error {
	for s.leftBy(v.ID().String()) != nil {
		if backoff.Sleep(ctx, movePoll) != nil {
			return waitError(ctx, "the move of volume "+v.Name()+" is not finished")
		}
	}
	return nil
}
