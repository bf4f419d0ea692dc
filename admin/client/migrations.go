package client

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Migration returns the group's latest migration.
func (c *Client) Migration(ctx context.Context, group string) (api.Migration, error) {
	return Do(ctx, c, calls.GetMigration, calls.OfGroup{Group: group})
}

// StartMigration begins to move the group.
func (c *Client) StartMigration(ctx context.Context, group string, in api.MigrationStart) (api.Migration, error) {
	return Do(ctx, c, calls.StartMigration, calls.ToGroup[api.MigrationStart]{Group: group, Body: in})
}

// Cutover runs the cutover of a migration. report may be nil.
func (c *Client) Cutover(ctx context.Context, group string, report func(api.Progress)) (api.Migration, error) {
	return Follow(ctx, c, calls.Cutover, calls.OfGroup{Group: group}, report)
}

// AbortMigration ends a migration before its point of no return.
func (c *Client) AbortMigration(ctx context.Context, group string) (api.Migration, error) {
	return Do(ctx, c, calls.AbortMigration, calls.OfGroup{Group: group})
}

// Failovers lists, for each group, the state that a failover would start from or has started from.
func (c *Client) Failovers(ctx context.Context) ([]api.Failover, error) {
	v, err := Do(ctx, c, calls.ListFailovers, calls.None{})
	return v.Items, err
}

// Failover fences a group's gateway and makes its standby disks ready. report may be nil.
func (c *Client) Failover(ctx context.Context, in api.FailoverRequest, report func(api.Progress)) (api.Failover, error) {
	return Follow(ctx, c, calls.Failover, in, report)
}

// Failback returns the progress of a group's failback.
func (c *Client) Failback(ctx context.Context, group string) (api.Failback, error) {
	return Do(ctx, c, calls.GetFailback, calls.OfGroup{Group: group})
}

// StopFailback cancels the failback of a group.
func (c *Client) StopFailback(ctx context.Context, group string) error {
	_, err := Do(ctx, c, calls.StopFailback, calls.OfGroup{Group: group})
	return err
}
