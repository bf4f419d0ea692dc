package membership

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// clusterRights implements admin.Rights.
type clusterRights struct{ s *Membership }

// Rights implements admin.Backend.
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
		return rpc.NewRightsClient(cl).Grant(ctx, &rpc.GrantRequest{Group: g.GetGroup(), Gateway: in.Gateway, Withdraw: in.Withdraw})
	})
	return api.Granted{Group: in.Group, Gateways: r.GetGateways()}, err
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
		c := api.Certificate{Name: k.GetName(), Role: k.GetRole(), Key: hex.EncodeToString(k.GetHash()), Issued: time.Unix(k.GetIssued(), 0).UTC(), State: k.GetStanding()}
		if k.GetSince() != 0 {
			c.Since = time.Unix(k.GetSince(), 0).UTC()
		}
		l.Items = append(l.Items, c)
	}
	return l
}
