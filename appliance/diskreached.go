package appliance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// reached returns when the node of a disk that was just added has reached it. One that it can not use is taken off the list again.
func (c *cluster) reached(ctx context.Context, id string, group ident.GroupID) error {
	u, err := ident.ParseUUID(id)
	if err != nil {
		return fmt.Errorf("disk %q: %w", id, err)
	}
	waits, cancel := context.WithTimeout(ctx, reachMax)
	defer cancel()
	for {
		r, err := c.calls.Disks(waits, &rpc.DisksRequest{Group: group.UUID[:]})
		i := slices.IndexFunc(r.GetDisks(), func(d *rpc.DiskStatus) bool { return string(d.GetDisk().GetId()) == string(u[:]) })
		switch {
		case err != nil || i < 0:
		case r.GetDisks()[i].GetState() == "failed" && !r.GetDisks()[i].GetOpened():
			_, err := c.calls.RemoveDisk(ctx, &rpc.RemoveDiskRequest{Id: u[:], Force: true})
			return errors.Join(fmt.Errorf("%w: the disk was not added: %s", api.ErrUnavailable, r.GetDisks()[i].GetError()), clusterError(err))
		case r.GetDisks()[i].GetOpened() || r.GetDisks()[i].GetState() != "new":
			return nil
		}
		if backoff.Sleep(waits, reachPoll) != nil {
			return ctx.Err() // a busy node reaches it later, and its state says how that went
		}
	}
}

const (
	reachMax  = 5 * time.Second // that a disk may take to answer before it counts as added
	reachPoll = 20 * time.Millisecond
)
