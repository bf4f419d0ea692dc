package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Migrations moves a group's servers to its disks.
type Migrations interface {
	// Migration is the group's latest; api.ErrNotFound if there never was one.
	Migration(ctx context.Context, group string) (api.Migration, error)
	// StartMigration checks both sides; api.ErrConflict when one is active.
	StartMigration(ctx context.Context, group string, m api.MigrationStart) (api.Migration, error)
	// Cutover takes the migration through its steps. One that was cut off is resumed.
	Cutover(ctx context.Context, group string, report func(api.Progress)) (api.Migration, error)
	// AbortMigration ends a migration before its point of no return; nothing else changes.
	AbortMigration(ctx context.Context, group string) (api.Migration, error)
}

// Failovers lets the standby side go on with a group whose gateway is gone. Only providers offer it.
type Failovers interface {
	// Failovers says of each group that has a point what a failover would start, or has.
	Failovers(ctx context.Context) ([]api.Failover, error)
	// Failover fences the gateway and releases one disk for each volume, at the newest point. Called again it finishes what was cut off.
	// api.ErrConflict, before anything is fenced, while the gateway is heard or a volume has no disk.
	Failover(ctx context.Context, in api.FailoverRequest, report func(api.Progress)) (api.Failover, error)
}

// Failbacks brings a group back to the gateway that it was cut over from.
type Failbacks interface {
	// StartFailback begins, or shows the one that goes on; api.ErrConflict when the gateway has the group.
	StartFailback(ctx context.Context, group string, in api.FailbackStart) (api.Failback, error)
	// Failback is the one that goes on, or that has failed; api.ErrNotFound when there is none.
	Failback(ctx context.Context, group string) (api.Failback, error)
	// StopFailback ends it; what was filled in is removed, and nothing else has changed.
	StopFailback(ctx context.Context, group string) error
}

func migrationRoutes(b Backend) []*route {
	return []*route{
		answering(calls.GetMigration, func(ctx context.Context, in calls.OfGroup) (api.Migration, error) {
			return b.Migration(ctx, in.Group)
		}),
		answering(calls.StartMigration, func(ctx context.Context, in calls.ToGroup[api.MigrationStart]) (api.Migration, error) {
			return b.StartMigration(ctx, in.Group, in.Body)
		}),
		reporting(calls.Cutover, func(ctx context.Context, in calls.OfGroup, report func(api.Progress)) (api.Migration, error) {
			return b.Cutover(ctx, in.Group, report)
		}),
		answering(calls.AbortMigration, func(ctx context.Context, in calls.OfGroup) (api.Migration, error) {
			return b.AbortMigration(ctx, in.Group)
		}),
		answering(calls.ListFailovers, func(ctx context.Context, _ calls.None) (api.FailoverList, error) {
			items, err := b.Failovers(ctx)
			return api.FailoverList{Items: items}, err
		}),
		reporting(calls.Failover, func(ctx context.Context, in api.FailoverRequest, report func(api.Progress)) (api.Failover, error) {
			if in.Disks == nil {
				in.Disks = map[string]string{}
			}
			return b.Failover(ctx, in, report)
		}),
		answering(calls.GetFailback, func(ctx context.Context, in calls.OfGroup) (api.Failback, error) {
			return b.Failback(ctx, in.Group)
		}),
		answering(calls.StartFailback, func(ctx context.Context, in calls.ToGroup[api.FailbackStart]) (api.Failback, error) {
			return b.StartFailback(ctx, in.Group, in.Body)
		}),
		doing(calls.StopFailback, func(ctx context.Context, in calls.OfGroup) error {
			return b.StopFailback(ctx, in.Group)
		}),
	}
}
