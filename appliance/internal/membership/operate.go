package membership

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/nodehealth"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// majorityCheckInterval is how long a call waits before it is asked whether the cluster can answer it at all.
const majorityCheckInterval = 3 * time.Second

// operate makes a call that steers the cluster; weir up makes it as its node, since its gateway may not. The call ends early, with
// advice, when the cluster has no majority. Errors have the meaning that the API knows.
func operate[T any](ctx context.Context, s *Membership, timeout time.Duration, call func(context.Context, *rpc.Client) (T, error)) (reply T, err error) {
	c, err := s.cluster.Up()
	if err != nil {
		return reply, err
	}
	client := c.Conn
	if s.proc.Role == api.RoleAll {
		if client, err = s.cluster.LocalNode.Dial(); err != nil {
			return reply, err
		}
		defer func() { err = errors.Join(err, client.Close()) }()
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	var lost error
	var watcher sync.WaitGroup
	watcher.Go(func() {
		lost = awaitLostMajority(ctx, c.Calls)
		cancel()
	})
	reply, err = call(ctx, client)
	cancel()
	watcher.Wait()
	if err != nil && lost != nil {
		return reply, lost
	}
	return reply, apierr.FromCluster(err)
}

// awaitLostMajority returns an error with advice once the cluster has no majority, and nil when ctx ends.
func awaitLostMajority(ctx context.Context, calls rpc.ProviderClient) error {
	for {
		if backoff.Sleep(ctx, majorityCheckInterval) != nil {
			return nil
		}
		st, _ := calls.Status(ctx, &rpc.StatusRequest{}) // no answer tells nothing of a majority
		if fault, lost := nodehealth.Majority(st); lost {
			return api.Advise(fmt.Errorf("%w: %s", api.ErrUnavailable, fault.Reason), "%s", fault.Action)
		}
	}
}
