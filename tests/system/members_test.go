package system

import (
	"context"
	"errors"
	"fmt"
)

var errSame = errors.New("the same as before")

// voters returns nil if exactly want voters are reachable.
func (c *cluster) voters(ctx context.Context, want int) error {
	status, err := c.gateway.Client.Cluster(ctx)
	if err != nil {
		return err
	}

	voters := 0
	for _, n := range status.Nodes {
		if n.Voter && n.Reachable {
			voters++
		}
	}

	if voters != want {
		return fmt.Errorf("%d voters answer, want %d: %+v", voters, want, status.Nodes)
	}
	return nil
}
