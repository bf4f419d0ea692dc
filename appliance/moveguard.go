package appliance

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/backoff"
)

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

// awaitDisksMoved returns when the standby disks of a volume belong to its present group.
func (s *groupSet) awaitDisksMoved(ctx context.Context, v *intercept.Volume) error {
	for s.leftBy(v.ID().String()) != nil {
		if backoff.Sleep(ctx, movePoll) != nil {
			return waitError(ctx, "the move of volume "+v.Name()+" is not finished")
		}
	}
	return nil
}

// unfinishedMoves reports to the gate of g the moves into and out of g whose old copy has not been dropped yet.
func (s *groupSet) unfinishedMoves(g *group) (ops []gate.Op) {
	for _, c := range s.left() {
		if c.in == g {
			ops = append(ops, gate.Op{Kind: gate.UnfinishedMoveOut, Subject: c.Name})
		} else if volumeIn(g.path, c.ID.String()) != nil {
			ops = append(ops, gate.Op{Kind: gate.UnfinishedMoveIn, Subject: c.Name})
		}
	}
	return ops
}
