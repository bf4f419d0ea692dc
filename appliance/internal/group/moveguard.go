package group

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/backoff"
)

// LeftCopy is what a volume has left in its former group, until its move is finished.
type LeftCopy struct {
	intercept.Hidden
	In *Group
}

// LeftCopies lists them. Those of a group that takes no writes wait for the decision about it.
func (g *Group) LeftCopies() (list []LeftCopy) {
	for _, h := range g.Path.Hidden() {
		if h.Left && g.Path.Err() == nil {
			list = append(list, LeftCopy{h, g})
		}
	}
	return list
}

func (s *Set) LeftCopies() (list []LeftCopy) {
	for _, g := range s.Serving() {
		list = append(list, g.LeftCopies()...)
	}
	return list
}

// LeftCopyOf returns what a volume, given by name or UUID, has left; nil: nothing.
func (s *Set) LeftCopyOf(volume string) *LeftCopy {
	for _, c := range s.LeftCopies() {
		if c.Name == volume || isUUID(volume, c.ID.UUID) {
			return &c
		}
	}
	return nil
}

// strandedError is the error for a volume of which only this copy is found.
func (c *LeftCopy) strandedError() error {
	return api.Advise(fmt.Errorf("%w: volume %s has left group %s, and the group that it moved to is damaged or gone", api.ErrUnavailable, c.Name, c.In.Name),
		"repair or restore that group; if it does not bring the volume, take it back as it left: weir volume move %s --group %s", c.Name, c.In.Name)
}

// AwaitDisksMoved returns when the standby disks of a volume belong to its present group.
func (s *Set) AwaitDisksMoved(ctx context.Context, v *intercept.Volume) error {
	for s.LeftCopyOf(v.ID().String()) != nil {
		if backoff.Sleep(ctx, MovePoll) != nil {
			return apierr.Timeout(ctx, "the move of volume "+v.Name()+" is not finished")
		}
	}
	return nil
}

// UnfinishedMoves reports to the gate of g the moves into and out of g whose old copy has not been dropped yet.
func (s *Set) UnfinishedMoves(g *Group) (ops []gate.Op) {
	for _, c := range s.LeftCopies() {
		if c.In == g {
			ops = append(ops, gate.Op{Kind: gate.UnfinishedMoveOut, Subject: c.Name})
		} else if VolumeIn(g.Path, c.ID.String()) != nil {
			ops = append(ops, gate.Op{Kind: gate.UnfinishedMoveIn, Subject: c.Name})
		}
	}
	return ops
}

const MovePoll = 20 * time.Millisecond
