package console

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

// freeSpace thins the recovery points of a machine. The web console cannot, because a stolen
// password must not delete locked points.
func (c *Console) freeSpace(ctx context.Context) error {
	machine, err := c.ask("Machine to keep only one recovery point per day of; empty to cancel: ")
	if err != nil || machine == "" {
		return err
	}

	preview, err := c.Machine.ThinPoints(ctx, machine, api.ThinRequest{DryRun: true})
	if err != nil {
		return err
	}

	if preview.Deleted == 0 {
		c.say("%s has no recovery points to thin; enlarge the data disk instead", machine)
		return nil
	}

	c.say("Snapshots stay. After an attack, first make the last good point a snapshot.")
	agreed, err := c.confirm("Delete %d points for good, of which %d are locked, and keep %d?", preview.Deleted, preview.Unlocked, len(preview.Kept))
	if !agreed {
		return err
	}

	done, err := c.Machine.ThinPoints(ctx, machine, api.ThinRequest{})
	if err == nil {
		c.say("%d recovery points of %s were deleted", done.Deleted, machine)
	}
	return err
}
