package appliance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/migrate"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// compare has the nodes compare the disks of a migration with the points that they show. It ends when a disk is found to differ, or does
// not answer for long.
func (c *cutover) compare(ctx context.Context, disks []migrate.Disk) error {
	have, err := c.g.disks(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var comparing sync.WaitGroup
	for _, d := range disks {
		if slices.ContainsFunc(have, func(h api.Disk) bool { return h.ID == d.ID && h.Point == api.Point{} }) {
			continue // it has shown nothing yet, and is waited for later
		}
		comparing.Go(func() {
			if err := compareDisk(ctx, c.g.cluster.calls, d, c.report); err != nil {
				cancel(err)
			}
		})
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		comparing.Wait()
	}()
	tick := time.NewTicker(diskWait)
	defer tick.Stop()
	var failing time.Time
	for {
		select {
		case <-done:
			return context.Cause(ctx)
		case <-tick.C:
		}
		if have, err := c.g.disks(ctx); err == nil { // a busy cluster is asked again
			if err := refusing(have, &failing, time.Now()); err != nil {
				cancel(err)
			}
		}
	}
}

// compareDisk returns api.ErrDiffers for a disk that does not hold its point.
func compareDisk(ctx context.Context, calls rpc.ProviderClient, d migrate.Disk, report func(api.Progress)) error {
	id, err := ident.ParseUUID(d.ID)
	if err != nil {
		return fmt.Errorf("disk %q: %w", d.ID, err)
	}
	report(api.Progress{What: "comparing disk " + d.Place, Unit: "bytes"})
	r, err := calls.VerifyDisk(ctx, &rpc.VerifyDiskRequest{Id: id[:], UnlessKnown: true})
	switch {
	case errors.Is(err, rpc.ErrBadRequest): // it is between two points
		return nil
	case err != nil:
		return fmt.Errorf("comparing disk %s: %w", d.Place, clusterError(err))
	case r.GetKnown() || len(r.GetDifferences()) == 0:
		return nil
	}
	first := r.GetDifferences()[0]
	return api.Advise(fmt.Errorf("%w: disk %s of volume %s does not hold its point in %d ranges, the first of %d bytes at %d: somebody else has written to it",
		api.ErrDiffers, d.Place, d.Volume, len(r.GetDifferences()), first.GetLength(), first.GetOffset()),
		"weir disk repair %s writes the point there again, and saves what the disk holds", d.ID)
}
