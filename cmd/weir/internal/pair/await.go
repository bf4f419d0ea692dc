package pair

import (
	"context"
	"errors"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
)

const (
	pollInterval = 100 * time.Millisecond
	pollTimeout  = 2 * time.Second // a request to the service address gets no answer while the address moves
)

// awaitStatus polls until the gateway has a pair and done is true. It connects again each time,
// because the admin port closes when a gateway changes its role.
func awaitStatus(ctx context.Context, r *cli.Remote, done func(api.Status) bool) (st api.Status, err error) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()

	for {
		err = r.Do(func(d *client.Client) (err error) {
			ctx, cancel := context.WithTimeout(ctx, pollTimeout)
			defer cancel()
			st, err = d.Status(ctx)
			return err
		})
		if err == nil && st.Pair != nil && done(st) {
			return st, nil
		}
		if errors.Is(err, api.ErrUnauthorized) {
			return st, err
		}

		select {
		case <-ctx.Done():
			return st, errors.Join(api.ErrTimeout, err)
		case <-tick.C:
		}
	}
}
