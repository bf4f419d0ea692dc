package group

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/target/shell"
)

// CheckReplicated returns an error unless the last recovery point has the content that the gateway
// had for the volume then. An operation calls it before it gives up the gateway's copy.
func (g *Group) CheckReplicated(ctx context.Context, v *intercept.Volume) error {
	err := g.checkState(ctx, v)
	if errors.Is(err, poison.ErrLost) { // the loss is replicated too
		return nil
	}
	return err
}

// CheckHandover is like CheckReplicated for all volumes, but also refuses lost blocks, because a
// standby disk cannot fail reads of them.
func (g *Group) CheckHandover(ctx context.Context) error {
	for _, v := range g.Path.Volumes() {
		err := g.checkState(ctx, v)
		if errors.Is(err, poison.ErrLost) {
			return api.WithAdvice(fmt.Errorf("%w: %w; the destination would return wrong data there", api.ErrConflict, err),
				api.Step("overwrite or discard the lost ranges, and try again. To list them, run", "weir scrub"))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// CheckDisksWhole returns an error if a standby disk of the group has lost blocks.
func (g *Group) CheckDisksWhole(ctx context.Context) error {
	disks, err := g.Disks.List(ctx)
	for _, d := range disks {
		if len(d.Lost) > 0 {
			return api.Advise(fmt.Errorf("%w: standby disk %s of volume %s %s", api.ErrConflict, d.Place, d.Volume, d.LostText()), "%s", api.LostAction)
		}
	}
	return err
}

func (g *Group) checkState(ctx context.Context, v *intercept.Volume) error {
	err := v.CheckState(ctx)
	switch {
	case errors.Is(err, intercept.ErrBusy):
		g.Event("warning", "volume.unchecked", err.Error()+"; the operation continues without it")
		return nil
	case errors.Is(err, intercept.ErrStateDiffers):
		return api.WithAdvice(fmt.Errorf("%w: %w", api.ErrDiffers, err),
			api.Step("find and repair the difference, and try again", "weir verify --repair "+shell.Word(v.Name())))
	}
	return err
}
