package membership

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// clusterRights implements admin.Rights.
type clusterRights struct{ s *Membership }

// Rights returns the calls that manage the cluster's certificates.
func (s *Membership) Rights() admin.Rights { return clusterRights{s} }

func (c clusterRights) Certificates(ctx context.Context) (api.CertificateList, error) {
	r, err := operate(ctx, c.s, cluster.CallTimeout, func(ctx context.Context, cl *rpc.Client) (*rpc.KeysReply, error) {
		return rpc.NewRightsClient(cl).Keys(ctx, &rpc.KeysRequest{})
	})
	return describeKeys(r), err
}

func (c clusterRights) Revoke(ctx context.Context, in api.Revocation) (api.CertificateList, error) {
	if c.s.proc.Role == api.RoleAll && in.Name == daemon.LocalGateway {
		return api.CertificateList{}, fmt.Errorf("%w: gateway %s is this process", api.ErrConflict, in.Name)
	}
	r, err := operate(ctx, c.s, removalTimeout, func(ctx context.Context, cl *rpc.Client) (*rpc.KeysReply, error) {
		return rpc.NewRightsClient(cl).Revoke(ctx, &rpc.RevokeRequest{Name: in.Name, Role: in.Role})
	})
	if err == nil {
		c.s.proc.Event("warning", "certificate.revoked", "the certificates of "+in.Name+" were revoked")
	}
	return describeKeys(r), err
}

func (c clusterRights) Grant(ctx context.Context, in api.Grant) (api.Granted, error) {
	r, err := operate(ctx, c.s, removalTimeout, func(ctx context.Context, cl *rpc.Client) (*rpc.GrantReply, error) {
		st, err := rpc.NewProviderClient(cl).Status(ctx, &rpc.StatusRequest{})
		if err != nil {
			return nil, err
		}

		g, err := groupCalled(st, in.Group)
		if err != nil {
			return nil, err
		}

		return rpc.NewRightsClient(cl).Grant(ctx, &rpc.GrantRequest{
			Group:    g.GetGroup(),
			Gateway:  in.Gateway,
			Withdraw: in.Withdraw,
		})
	})
	gateways := slices.DeleteFunc(r.GetGateways(), func(name string) bool { return name == "" }) // a recovery may have lost the owner
	return api.Granted{Group: in.Group, Gateways: gateways}, err
}

// groupCalled finds a group by its UUID, or by GATEWAY/NAME if it has a point.
func groupCalled(st *rpc.StatusReply, name string) (*rpc.GroupStatus, error) {
	found := slices.DeleteFunc(st.GetGroups(), func(g *rpc.GroupStatus) bool {
		return describe.UUID(g.GetGroup()) != name && (g.GetHead() == nil || describe.GroupName(g) != name)
	})
	switch len(found) {
	case 0:
		return nil, fmt.Errorf("%w: the cluster holds no point of %.200q; name a group as GATEWAY/NAME", rpc.ErrUnknown, name)
	case 1:
		return found[0], nil
	}
	return nil, fmt.Errorf("%w: %d groups are called %s; give the UUID", rpc.ErrBadRequest, len(found), name)
}

func describeKeys(r *rpc.KeysReply) api.CertificateList {
	l := api.CertificateList{Items: []api.Certificate{}, Closed: r.GetClosed()}
	for _, k := range r.GetKeys() {
		c := api.Certificate{
			Name:   k.GetName(),
			Role:   k.GetRole(),
			Key:    hex.EncodeToString(k.GetHash()),
			Issued: time.Unix(k.GetIssued(), 0).UTC(),
			State:  k.GetStanding(),
		}
		if k.GetSince() != 0 {
			c.Since = time.Unix(k.GetSince(), 0).UTC()
		}
		l.Items = append(l.Items, c)
	}

	return l
}

// PurgeGroup implements admin.Groups. The cluster never accepts a purged group again, so a
// gateway's own groups can be purged only there. A provider node can purge the groups of lost
// gateways, and groups that have left their gateway.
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
		return rpc.NewProviderClient(c).DeleteGroup(ctx, &rpc.DeleteGroupRequest{
			Group:    g.GetGroup(),
			DryRun:   dryRun,
			Override: auth.From(ctx).Via == auth.ViaLocal,
		})
	})
	if err != nil {
		return out, err
	}

	out = api.GroupPurged{
		Name:   describe.GroupName(g),
		ID:     describe.UUID(g.GetGroup()),
		Points: r.GetPoints(),
		Named:  r.GetNamed(),
	}

	if !dryRun {
		s.proc.EventsOf(g.GetName())("warning", "group.purged", fmt.Sprintf("group %s (%s) was purged, with %d points", out.Name, out.ID, out.Points))
	}
	return out, nil
}

// leftToNode reports whether a gateway has deleted a group that it cannot purge itself because of
// the minimum retention, or the group's machine is retired.
func leftToNode(g *rpc.GroupStatus) bool {
	policy := g.GetContact().GetPolicy()
	return describe.Retired(g) || g.GetKept().GetMinimumDays() > 0 && policy.GetRetired() && policy.GetStandby() == api.StandbyNone
}

// purgeable finds the single group with the given name that no gateway is using.
func (s *Membership) purgeable(st *rpc.StatusReply, name string) (*rpc.GroupStatus, error) {
	var found []string
	why := fmt.Errorf("%w: the cluster has no group %q", api.ErrNotFound, name)
	for _, g := range st.GetGroups() {
		id, own := describe.UUID(g.GetGroup()), s.proc.HasGateway() && g.GetGatewayName() == s.proc.CertName
		switch {
		case id != name && describe.GroupName(g) != name && (g.GetName() != name || !own):
		case s.groups.Named(id) != nil:
			why = api.WithAdvice(fmt.Errorf("%w: this gateway has group %s", api.ErrConflict, g.GetName()),
				api.Step("delete it first", "weir group delete "+shell.Word(g.GetName())))
		case s.groups.IsRestoring(id):
			why = api.Advise(fmt.Errorf("%w: a restore or a failback is fetching group %s", api.ErrConflict, describe.GroupName(g)), "weir group list shows it")
		case own && s.groups.CheckRecordsReadable() != nil:
			why = s.groups.CheckRecordsReadable()
		case !own && !describe.HasLeft(g) && !leftToNode(g) && slices.Contains([]string{"", api.GatewayUnknown, string(contact.Online)}, g.GetContact().GetState()):
			why = api.Advise(fmt.Errorf("%w: gateway %s may still be using the group", api.ErrConflict, g.GetGatewayName()),
				"delete it there, and repeat the command after a few seconds. Without a minimum retention, purge it there too")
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
