package migration

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/stall"
)

const (
	drainMax    = 30 * time.Minute // without progress
	drainPoints = 64               // number of recent points that are searched for an ingested one
)

// Drain replicates the backlog in rounds while hosts keep writing. Each round sends what was
// written during the previous one, like the pre-copy phase of a VM migration. Hosts that write
// faster than the link are throttled, until the cutover ends or the quiesce hook runs.
//
// First, each disk is verified in full, unless its node knows that no other program can have
// written to it. Writes do not wait for that. The copy of a protected machine is also compared with
// the machine.
func (c *cutover) Drain(ctx context.Context, disks []migrate.Disk) error {
	if err := cmp.Or(c.checkOneCopy(), c.g.CheckAccepted(ctx), c.checkDestinations(ctx, disks)); err != nil {
		return err
	}

	c.g.AccessSender.Sync(ctx)
	if err := c.compare(ctx, disks); err != nil {
		return err
	}

	if p := c.g.Protector(); p != nil {
		if err := p.PrepareCutover(ctx, c.report); err != nil {
			return err
		}
	}

	whole := ctx
	ctx, timer := stall.WithLimit(whole, drainMax)
	defer timer.Stop()

	c.throttle(c.g.Path.Pending().Epochs > 1) // one epoch is always in flight

	var rounds convergence
	for {
		began, before := time.Now(), c.written()
		if err := c.g.UnlessRefused(ctx, func(ctx context.Context) error { return c.drainRound(ctx, disks) }); err != nil {
			return explainTimeout(ctx, c.g.Name, err)
		}
		took, written := time.Since(began), max(c.written(), before)-before // the sum falls if a volume is deleted
		c.g.Proc.Log.Info("the backlog was sent", "took", took, "written", written)
		if rounds.done(took, written) {
			return cmp.Or(c.covers(ctx, disks), c.checkWhole(ctx), c.g.CheckHandover(whole)) // before the applications are stopped
		}
		c.throttle(true)
	}
}

// checkOneCopy refuses to move a machine of which another copy is running, because the cutover
// would stop only this one.
func (c *cutover) checkOneCopy() error {
	seen, _, _ := c.g.Cluster.LatestOf(c.g.Path.ID())
	if text := describe.TwoCopies(seen.GetMachine()); text != "" {
		return api.Advise(fmt.Errorf("%w: %s", api.ErrConflict, text), "%s", describe.TwoCopiesAction(seen.GetMachine()))
	}
	return nil
}

// written returns the number of bytes that hosts have written to the group's volumes since it was
// opened.
func (c *cutover) written() (bytes uint64) {
	for _, v := range c.g.Path.Volumes() {
		bytes += v.Stats().Writes.Bytes
	}
	return bytes
}

// throttle slows the hosts down. It never slows the protector of a machine: the machine would write
// as fast as before, and its last round would take longer.
func (c *cutover) throttle(on bool) { c.g.Path.SetHardThrottle(on && c.g.Protector() == nil) }

// drainRound waits until everything written so far is on the disks or, if there are none, has been
// ingested by the provider.
func (c *cutover) drainRound(ctx context.Context, disks []migrate.Disk) error {
	if p := c.g.Protector(); p != nil {
		c.report(api.Progress{What: "copying the machine's changes while it still runs"})
		waiting, stop := c.g.WithRoundLimit(ctx)
		err := p.CatchUp(waiting)
		if stop(); err != nil {
			return err
		}
	}

	end, err := c.g.Path.Seal(ctx, "")
	if err != nil {
		return fmt.Errorf("sealing: %w", err)
	}

	point, err := c.g.AwaitCommit(ctx, end, c.report)
	if err != nil {
		return err
	}
	if len(disks) == 0 {
		return c.awaitIngest(ctx, point)
	}

	return c.g.AwaitAllDisks(ctx, point, c.report)
}

// awaitIngest waits until the provider has verified point or a later one.
func (c *cutover) awaitIngest(ctx context.Context, point ident.Point) error {
	var verified stall.Position
	for {
		r, err := c.g.Cluster.Calls.Points(ctx, &rpc.PointsRequest{Group: point.Group.UUID[:], Limit: drainPoints})
		if err != nil {
			return apierr.FromCluster(err)
		}

		var newest uint64
		for _, p := range r.GetPoints() {
			if end := p.GetPoint().GetEnd(); p.GetVerified() && end >= uint64(point.End) {
				return nil
			} else if p.GetVerified() {
				newest = max(newest, end)
			}
		}

		verified.Update(ctx, newest)
		if stalled := c.g.StallText(); stalled != "" {
			c.report(api.Progress{What: "storing the point", Waiting: stalled})
		}
		if backoff.Sleep(ctx, cluster.IngestPoll) != nil {
			return apierr.Timeout(ctx, "the provider has not ingested the committed points")
		}
	}
}

// compare has the nodes verify the migration's disks against their points. It fails as soon as a
// disk differs or stays unreachable.
func (c *cutover) compare(ctx context.Context, disks []migrate.Disk) error {
	have, err := c.g.Disks.List(ctx)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var comparing sync.WaitGroup
	for _, d := range disks {
		if slices.ContainsFunc(have, func(h api.Disk) bool { return h.ID == d.ID && h.Point == api.Point{} }) {
			continue // the disk has no point yet; a later step waits for it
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
		if have, err := c.g.Disks.List(ctx); err == nil { // errors are retried at the next tick
			if err := cluster.StalledDisk(have, &failing, time.Now()); err != nil {
				cancel(err)
			}
		}
	}
}
