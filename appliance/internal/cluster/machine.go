package cluster

import (
	"context"

	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/replicate/rpc"
)

// Machine returns the stored form of the machine definition of a group's point, unvalidated. Number
// 0 selects the newest point. The result is empty if the point has no definition.
func (c *Client) Machine(ctx context.Context, group []byte, number uint64) ([]byte, error) {
	stored, err := c.storedMachine(ctx, group, number)
	return withoutSuspect(stored), err
}

func (c *Client) storedMachine(ctx context.Context, group []byte, number uint64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	r, err := rpc.NewPointsClient(c.Conn).Machine(ctx, &rpc.MachineRequest{Group: group, Number: number})
	return r.GetDefinition(), apierr.FromCluster(err)
}
