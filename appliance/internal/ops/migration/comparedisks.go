package migration

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/appliance/migrate"
)

// compare has the nodes compare the disks of a migration with the points that they show. It ends when a disk is found to differ, or does
// not answer for long.
func (c *cutover) compare(ctx context.Context, disks []migrate.Disk) error {
	have, err := c.g.Disks(ctx)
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
			if err := cluster.CompareDisk(ctx, c.g.Cluster.Calls, d, c.report); err != nil {
				cancel(err)
			}
		})
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		comparing.Wait()
	}()
	tick := time.NewTicker(group.DiskWait)
	defer tick.Stop()
	var failing time.Time
	for {
		select {
		case <-done:
			return context.Cause(ctx)
		case <-tick.C:
		}
		if have, err := c.g.Disks(ctx); err == nil { // a busy cluster is asked again
			if err := cluster.StalledDisk(have, &failing, time.Now()); err != nil {
				cancel(err)
			}
		}
	}
}
