package group

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/stall"
)

// roundStallMax is how long an operation waits for a round that makes no progress.
const roundStallMax = 10 * time.Minute

// sendPosition returns a number that changes while the group's data is being packaged, sent or
// committed.
func (g *Group) sendPosition() uint64 {
	if g.Shipper == nil {
		return 0
	}
	epoch := g.Shipper.Stages().UnderWay
	return uint64(g.Path.Ledger().Committed.End) + uint64(epoch.Made+min(epoch.Carried, epoch.Offered))
}

// WithRoundLimit returns the context for a wait for a machine's round, which ends after
// roundStallMax without progress. The protector reports its reads. Sending counts too, because a
// large round waits for the link. Until stop is called, a first copy does not wait for its turn.
func (g *Group) WithRoundLimit(ctx context.Context) (_ context.Context, stop func()) {
	ctx, timer := stall.WithLimit(ctx, roundStallMax)
	timer.Watch(g.sendPosition)
	endSkip := g.skipTurn()
	return ctx, func() {
		timer.Stop()
		endSkip()
	}
}

// laggingPosition returns a number that changes while the disks that lack a point are being
// written.
func laggingPosition(disks []api.Disk, point ident.Point) (n uint64) {
	for _, d := range disks {
		if d.Point.End < uint64(point.End) {
			n += d.Point.End + d.Applied + d.Changed
		}
	}
	return n
}

// Crossed is replicate.Shipper.Crossed, and returns zeroes if replication is off.
func (g *Group) Crossed() (bytes int64, perSecond float64) {
	if g.Shipper == nil {
		return 0, 0
	}
	return g.Shipper.Crossed()
}
