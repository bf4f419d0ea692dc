package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/replicate/rpc"
)

// PurgeGroup implements admin.Groups. The cluster never takes a purged group again, so only a gateway can know that one of its groups
// may go; a node decides for gateways that are gone, and for groups that have left theirs.
func (s *Membership) PurgeGroup(ctx context.Context, name string, dryRun bool) (out api.GroupPurged, err error) {
	c, err := s.cluster.Up()
	if err != nil {
		return out, err
	}
	st, err := c.Refresh(ctx)
	if err != nil {
		return out, err
	}
	g, err := s.purgeable(st, name)
	if err != nil {
		return out, err
	}
	r, err := operate(ctx, s, removalTimeout, func(ctx context.Context, c *rpc.Client) (*rpc.DeleteGroupReply, error) {
		return rpc.NewProviderClient(c).DeleteGroup(ctx, &rpc.DeleteGroupRequest{Group: g.GetGroup(), DryRun: dryRun})
	})
	if err != nil {
		return out, err
	}
	out = api.GroupPurged{Name: describe.GroupName(g), ID: describe.UUID(g.GetGroup()), Points: r.GetPoints(), Named: r.GetNamed()}
	if !dryRun {
		s.proc.EventsOf(g.GetName())("warning", "group.purged", fmt.Sprintf("group %s (%s) was purged, with %d points", out.Name, out.ID, out.Points))
	}
	return out, nil
}

// purgeable finds the one group of a name that no gateway works with.
func (s *Membership) purgeable(st *rpc.StatusReply, name string) (*rpc.GroupStatus, error) {
	var found []string
	why := fmt.Errorf("%w: the cluster has no group %q", api.ErrNotFound, name)
	for _, g := range st.GetGroups() {
		id, own := describe.UUID(g.GetGroup()), s.proc.HasGateway() && g.GetGatewayName() == s.proc.CertName
		switch {
		case id != name && describe.GroupName(g) != name && (g.GetName() != name || !own):
		case s.groups.Named(id) != nil:
			why = api.Advise(fmt.Errorf("%w: this gateway has group %s", api.ErrConflict, g.GetName()), "delete it first: weir group delete %s", g.GetName())
		case s.groups.IsRestoring(id):
			why = api.Advise(fmt.Errorf("%w: a restore or a failback is fetching group %s", api.ErrConflict, describe.GroupName(g)), "weir group list shows it")
		case own && s.groups.CheckRecordsReadable() != nil:
			why = s.groups.CheckRecordsReadable()
		case !own && describe.Elsewhere(g) == nil && slices.Contains([]string{"", api.GatewayUnknown, string(contact.Heard)}, g.GetContact().GetState()):
			why = api.Advise(fmt.Errorf("%w: gateway %s may be working with the group", api.ErrConflict, g.GetGatewayName()), "delete and purge it there")
		case own && len(g.GetVolumes()) > 0 && s.groups.Named(g.GetName()) != nil && id != name:
			why = api.Advise(fmt.Errorf("%w: these may be the points that group %s is to be restored from", api.ErrConflict, g.GetName()), "if not, give the UUID: %s", id)
		default:
			found = append(found, id)
		}
	}
	switch len(found) {
	case 0:
		return nil, why
	case 1:
		return cluster.GroupByID(st, found[0]), nil
	}
	return nil, api.Advise(fmt.Errorf("%w: %d groups are called %s", api.ErrConflict, len(found), name), "give the UUID: %s", strings.Join(found, ", "))
}
