package client

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Wait returns when all writes to the volume before the call are committed and on each standby
// disk. After limit it returns api.ErrTimeout; a limit of 0 means none. report may be nil.
func (c *Client) Wait(ctx context.Context, volume string, limit time.Duration, report func(api.Progress)) (api.WaitResult, error) {
	return Follow(ctx, c, calls.WaitVolume, calls.WaitVolumeIn{Volume: volume, Timeout: max(limit, 0)}, report)
}

// Verify compares a volume between the gateway and the provider, or all volumes if the name is
// empty. report may be nil.
func (c *Client) Verify(ctx context.Context, volume string, report func(api.Progress)) (api.VerifyResult, error) {
	return Follow(ctx, c, calls.Verify, calls.VerifyIn{Volume: volume}, report)
}

// RepairVolume repairs the differences of a volume between the gateway and the provider, each from
// the side that is right. report may be nil.
func (c *Client) RepairVolume(ctx context.Context, volume string, report func(api.Progress)) (api.VolumeRepair, error) {
	return Follow(ctx, c, calls.RepairVolume, calls.OfVolume{Volume: volume}, report)
}

// Scrub makes the provider nodes read everything that they store, at most rate bytes per second
// each. A rate of 0 means no limit. report may be nil.
func (c *Client) Scrub(ctx context.Context, rate int64, report func(api.Progress)) (api.ScrubResult, error) {
	return Follow(ctx, c, calls.Scrub, calls.ScrubIn{Rate: rate}, report)
}

// RebuildIndex restarts the daemon's provider node and rebuilds its snapshot index. It returns once
// that has begun.
func (c *Client) RebuildIndex(ctx context.Context) error {
	_, err := Do(ctx, c, calls.RebuildIndex, calls.None{})
	return err
}
