package migration

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// atDestination describes the finished cutover of a group as a provider node knows it: by the
// standby disks that the node has detached at the group's last point. It fails unless the node has
// one for every volume.
func atDestination(ctx context.Context, groups *group.Set, name string) (api.Migration, error) {
	c := groups.Cluster
	if _, err := c.Up(); err != nil {
		return api.Migration{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	id, name, err := groups.ID(ctx, name)
	if err != nil {
		return api.Migration{}, err
	}

	st, err := c.Calls.Status(ctx, &rpc.StatusRequest{Only: id.UUID[:]})
	if err != nil {
		return api.Migration{}, apierr.FromCluster(err)
	}

	g := cluster.GroupByID(st, id.String())
	elsewhere := describe.DescribeRelocation(g)
	if elsewhere == nil || elsewhere.FailedOver {
		return api.Migration{}, api.WithAdvice(api.Unsupported(fmt.Errorf("a provider node knows a migration only after its cutover, and group %s is not cut over", name)),
			api.Step("ask the gateway; after a failover, run", "weir migrate domain --failover GATEWAY/GROUP"))
	}

	head := describe.RPCPoint(g.GetHead())
	out := api.Migration{Group: name, State: string(migrate.Done), Point: fmt.Sprint(head.End), Elsewhere: elsewhere}
	elsewhere.Node = c.LocalNode.Name()
	for _, v := range g.GetVolumes() {
		volume, err := rpc.ToUUID(v.GetVolume())
		if err != nil {
			return api.Migration{}, err
		}

		left, err := c.LocalNode.LeftDisk(ident.VolumeID{UUID: volume})
		if err != nil {
			return api.Migration{}, err
		}

		if describe.Point(left.Point) != head {
			return api.Migration{}, api.WithAdvice(fmt.Errorf("%w: this node has no disk of volume %s from the cutover of group %s", api.ErrNotFound, v.GetName(), name),
				api.Step("ask the node that has the disks, or the gateway; after an instant cutover, run", "weir migrate domain --clone CLONE"))
		}

		out.Started, out.Ended = left.Time, left.Time

		out.Disks = append(out.Disks, api.MigrationDisk{
			ID:     left.ID.String(),
			Volume: v.GetName(),
			Kind:   string(left.Kind),
			Place:  left.Place,
			Node:   c.LocalNode.Name(),
			Point:  head,
		})
	}

	return out, nil
}
