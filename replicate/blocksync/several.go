package blocksync

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/replicate/rpc"
)

// VolumesInFlight is how many volumes of a group share a round trip.
const VolumesInFlight = 16

// ChangesOfEach calls ChangesSince for several volumes at a time. The result is nil for a source that
// is nil, and for one whose changes the provider cannot list. A full comparison finds those too.
func ChangesOfEach(ctx context.Context, sources []*Source, since *rpc.Point) []*Changes {
	all := make([]*Changes, len(sources))
	var listing errgroup.Group
	listing.SetLimit(VolumesInFlight)
	for i, s := range sources {
		if s == nil {
			continue
		}
		listing.Go(func() error {
			if changes, err := s.ChangesSince(ctx, since); err == nil {
				all[i] = changes
			}
			return nil
		})
	}

	_ = listing.Wait() // no call returns an error
	return all
}
