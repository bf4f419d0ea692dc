package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Verifier runs long operations. report may be called from any goroutine until the method returns.
type Verifier interface {
	// Wait seals the current epoch and returns when all writes to the volume before the call are
	// committed and on each standby disk.
	Wait(ctx context.Context, volume string, report func(api.Progress)) (api.WaitResult, error)
	// Verify compares a volume between the gateway and the provider, or all volumes if the name is
	// empty.
	Verify(ctx context.Context, volume string, report func(api.Progress)) (api.VerifyResult, error)
	// RepairVolume compares a volume between the gateway and the provider, and repairs each
	// difference from the side that is right.
	RepairVolume(ctx context.Context, volume string, report func(api.Progress)) (api.VolumeRepair, error)
}

// Scrubber checks the data that the provider stores.
type Scrubber interface {
	// Scrub reads every pack and index on every provider node, at the given rate in bytes per
	// second for each node. A rate of 0 means no limit.
	Scrub(ctx context.Context, bytesPerSecond int64, report func(api.Progress)) (api.ScrubResult, error)
}

// IndexRebuilder rebuilds the snapshot index of the local provider node.
type IndexRebuilder interface {
	// RebuildIndex restarts this process's provider node, which rebuilds its snapshot index from
	// its packs before it serves again. It returns once that has begun, and events report the
	// outcome.
	RebuildIndex(ctx context.Context) error
}

func checkRoutes(b Backend) []*route {
	return []*route{
		progressRoute(calls.WaitVolume, func(ctx context.Context, in calls.WaitVolumeIn, report func(api.Progress)) (api.WaitResult, error) {
			if in.Timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeoutCause(ctx, in.Timeout, fmt.Errorf("%w: not done after %v", api.ErrTimeout, in.Timeout))
				defer cancel()
			}
			res, err := b.Worker.Wait(ctx, in.Volume, report)
			if cause := context.Cause(ctx); err != nil && errors.Is(cause, api.ErrTimeout) && !errors.Is(err, api.ErrTimeout) {
				err = fmt.Errorf("%w: %w", cause, err)
			}
			return res, err
		}),
		progressRoute(calls.Verify, func(ctx context.Context, in calls.VerifyIn, report func(api.Progress)) (api.VerifyResult, error) {
			return b.Worker.Verify(ctx, in.Volume, report)
		}),
		progressRoute(calls.RepairVolume, func(ctx context.Context, in calls.OfVolume, report func(api.Progress)) (api.VolumeRepair, error) {
			return b.Worker.RepairVolume(ctx, in.Volume, report)
		}),
		progressRoute(calls.Scrub, func(ctx context.Context, in calls.ScrubIn, report func(api.Progress)) (api.ScrubResult, error) {
			return b.Scrubber.Scrub(ctx, in.Rate, report)
		}),
		emptyRoute(calls.RebuildIndex, func(ctx context.Context, _ calls.None) error {
			return b.IndexRebuilder.RebuildIndex(ctx)
		}),
	}
}
