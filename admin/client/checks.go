package client

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Wait returns when all that was written to the volume before the call is committed and on each of its disks, or
// after limit (0: none) with api.ErrTimeout. report may be nil.
func (c *Client) Wait(ctx context.Context, volume string, limit time.Duration, report func(api.Progress)) (api.WaitResult, error) {
	return Follow(ctx, c, calls.WaitVolume, calls.WaitVolumeIn{Volume: volume, Timeout: max(limit, 0)}, report)
}

// Verify compares a volume, or all when the name is empty, on both sides. report may be nil.
func (c *Client) Verify(ctx context.Context, volume string, report func(api.Progress)) (api.VerifyResult, error) {
	return Follow(ctx, c, calls.Verify, calls.VerifyIn{Volume: volume}, report)
}

// Scrub has the provider nodes read everything that they store, at most rate bytes a second each; 0: without a limit.
// report may be nil.
func (c *Client) Scrub(ctx context.Context, rate int64, report func(api.Progress)) (api.ScrubResult, error) {
	return Follow(ctx, c, calls.Scrub, calls.ScrubIn{Rate: rate}, report)
}

// RebuildIndex has the daemon's provider node start anew and make its snapshot index anew. It returns when that has begun.
func (c *Client) RebuildIndex(ctx context.Context) error {
	_, err := Do(ctx, c, calls.RebuildIndex, calls.None{})
	return err
}
