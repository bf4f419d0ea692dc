package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Worker does what takes long. report may be called from any goroutine until the method has returned.
type Worker interface {
	// Wait seals the current epoch and returns when all that was written to the volume before the call is committed
	// and on each of its disks.
	Wait(ctx context.Context, volume string, report func(api.Progress)) (api.WaitResult, error)
	// Verify compares a volume, or all when the name is empty, on both sides.
	Verify(ctx context.Context, volume string, report func(api.Progress)) (api.VerifyResult, error)
}

// Scrubber reads what is stored.
type Scrubber interface {
	// Scrub reads every pack and index of every provider node, at most so many bytes of packs a second each; 0: as fast as
	// they can.
	Scrub(ctx context.Context, bytesPerSecond int64, report func(api.Progress)) (api.ScrubResult, error)
	// RebuildIndex has the provider node of this process start anew, and make its snapshot index anew from its packs before it serves
	// again. It returns when that has begun; events tell how it went.
	RebuildIndex(ctx context.Context) error
}

func checkRoutes(b Backend) []*route {
	return []*route{
		reporting(calls.WaitVolume, func(ctx context.Context, in calls.WaitVolumeIn, report func(api.Progress)) (api.WaitResult, error) {
			if in.Timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeoutCause(ctx, in.Timeout, fmt.Errorf("%w: not done after %v", api.ErrTimeout, in.Timeout))
				defer cancel()
			}
			res, err := b.Wait(ctx, in.Volume, report)
			if cause := context.Cause(ctx); err != nil && errors.Is(cause, api.ErrTimeout) && !errors.Is(err, api.ErrTimeout) {
				err = fmt.Errorf("%w: %w", cause, err)
			}
			return res, err
		}),
		reporting(calls.Verify, func(ctx context.Context, in calls.VerifyIn, report func(api.Progress)) (api.VerifyResult, error) {
			return b.Verify(ctx, in.Volume, report)
		}),
		reporting(calls.Scrub, func(ctx context.Context, in calls.ScrubIn, report func(api.Progress)) (api.ScrubResult, error) {
			return b.Scrub(ctx, in.Rate, report)
		}),
		doing(calls.RebuildIndex, func(ctx context.Context, _ calls.None) error {
			return b.RebuildIndex(ctx)
		}),
	}
}
