package workflow

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// parallelRequests stays well below the number of concurrent requests that a daemon allows a user.
const parallelRequests = 16

// EachGroup calls ask concurrently for the groups, because at a gateway each request may take a round
// trip to the provider. The results have the order of the groups. The first error cancels the other
// calls, and is returned.
func EachGroup[G, R any](ctx context.Context, groups []G, ask func(context.Context, G) (R, error)) ([]R, error) {
	results := make([]R, len(groups))
	asking, ctx := errgroup.WithContext(ctx)
	asking.SetLimit(parallelRequests)

	for i, g := range groups {
		asking.Go(func() (err error) {
			results[i], err = ask(ctx, g)
			return err
		})
	}

	return results, asking.Wait()
}
