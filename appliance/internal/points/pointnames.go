package points

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/replicate/rpc"
)

// NameSnapshot implements admin.PointNames.
func (s *Catalog) NameSnapshot(ctx context.Context, groupName, point, name string) (api.Snapshot, error) {
	g, err := s.groups.Find(groupName)
	if err != nil {
		return api.Snapshot{}, err
	}
	id := g.Path.ID()
	if err := group.CheckPointName(name); name != "" && err != nil {
		return api.Snapshot{}, err
	}
	if name != "" && g.Shared.Cloned(g.Path, name) {
		return api.Snapshot{}, api.Advise(fmt.Errorf("%w: a clone is called %q", api.ErrConflict, name), "take another name")
	}
	release, err := g.ReservePointName(name)
	if err != nil {
		return api.Snapshot{}, err
	}
	defer release()
	p, err := cluster.FindPoint(ctx, s.cluster.Calls, id.UUID[:], point)
	if err == nil && name != p.GetName() {
		err = s.checkNotInMoment(ctx, g.Name, p)
	}
	if err != nil {
		return api.Snapshot{}, err
	}
	if name != "" && name != p.GetName() {
		if err := g.CheckPointNameFree(ctx, id, name); err != nil {
			return api.Snapshot{}, err
		}
	}
	if _, err := s.cluster.Calls.NamePoint(ctx, &rpc.NamePointRequest{Point: p.GetPoint(), Name: name}); err != nil {
		return api.Snapshot{}, apierr.FromCluster(err)
	}
	g.Event("info", "snapshot.named", fmt.Sprintf("point at %d is called %q, before %q", p.GetPoint().GetEnd(), name, p.GetName()))
	end, err := cluster.ByEnd(ctx, s.cluster.Calls, p.GetPoint())
	if err != nil {
		return api.Snapshot{}, err
	}
	return s.Snapshot(ctx, groupName, end)
}
