package points

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/replicate/rpc"
)

// nameAtNode makes a point a snapshot. It leaves expiry and existing names to the gateway, whose
// record refers to those names.
func (s *Catalog) nameAtNode(ctx context.Context, groupName, point string, in api.SnapshotName) (out api.Snapshot, err error) {
	c, err := s.cluster.Up()
	if err != nil {
		return out, err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	id, name, err := s.groups.ID(ctx, groupName)
	if err != nil {
		return out, err
	}

	p, err := cluster.FindPointOrLatest(ctx, c.Calls, id, point)
	if err != nil {
		return out, err
	}
	if p.GetName() != "" || in.ExpireSeconds != 0 {
		return out, api.Advise(fmt.Errorf("%w: a provider node can only name a point that has no name, and sets no expiry", api.ErrUnsupported), "ask the gateway")
	}
	if err := group.CheckPointName(in.Name); err != nil {
		return out, err
	}

	if _, err := cluster.FindPoint(ctx, c.Calls, id.UUID[:], in.Name); err == nil {
		return out, api.Advise(fmt.Errorf("%w: point %q exists", api.ErrConflict, in.Name), "choose another name, or delete it first")
	} else if !errors.Is(err, api.ErrNotFound) {
		return out, err
	}

	if _, err := c.Calls.NamePoint(ctx, &rpc.NamePointRequest{Point: p.GetPoint(), Name: in.Name}); err != nil {
		return out, apierr.FromCluster(err)
	}

	s.proc.EventsOf(name)("info", "snapshot.named", fmt.Sprintf("a recovery point of %s is kept as snapshot %q", name, in.Name))
	return s.Snapshot(ctx, id.String(), in.Name)
}
