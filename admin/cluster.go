package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Cluster is the membership of the provider cluster.
type Cluster interface {
	Cluster(ctx context.Context) (api.Cluster, error)
	RemoveNode(ctx context.Context, name string, force bool) (api.Cluster, error)
}

// Membership controls joining the cluster, its leader, and the removal of lost nodes.
type Membership interface {
	// CreateJoinToken makes a token that admits one machine. Its secret is not kept.
	CreateJoinToken(ctx context.Context, t api.JoinTokenCreate) (api.JoinToken, error)
	JoinTokens(ctx context.Context) ([]api.JoinToken, error)
	RevokeJoinToken(ctx context.Context, id string) error
	// TransferLead makes another node the leader; the name may be empty.
	TransferLead(ctx context.Context, node string) (api.Cluster, error)
	// ReplaceNode removes an unreachable node. For a reachable node it returns api.ErrConflict, unless forced.
	ReplaceNode(ctx context.Context, node string, force bool) (api.Placement, error)
	Placement(ctx context.Context) (api.Placement, error)
	// Autopilot returns the settings, after replacing them if set is given.
	Autopilot(ctx context.Context, set *api.Autopilot) (api.Autopilot, error)
}

// Rights controls which certificates the cluster accepts and which gateways may access a group. At a gateway, every method returns
// api.ErrForbidden.
type Rights interface {
	Certificates(ctx context.Context) (api.CertificateList, error)
	// Revoke revokes all certificates issued for a name so far, and returns the certificates that the cluster knows.
	Revoke(ctx context.Context, r api.Revocation) (api.CertificateList, error)
	Grant(ctx context.Context, g api.Grant) (api.Granted, error)
}

func clusterRoutes(b Backend) []*route {
	return []*route{
		answering(calls.GetCluster, func(ctx context.Context, _ calls.None) (api.Cluster, error) {
			return b.Cluster(ctx)
		}),
		answering(calls.RemoveNode, func(ctx context.Context, in calls.RemoveNodeIn) (api.Cluster, error) {
			return b.RemoveNode(ctx, in.Node, in.Force)
		}),
		answering(calls.ReplaceNode, func(ctx context.Context, in calls.ReplaceNodeIn) (api.Placement, error) {
			return b.ReplaceNode(ctx, in.Node, in.Force)
		}),
		answering(calls.TransferLead, func(ctx context.Context, in calls.TransferLeadIn) (api.Cluster, error) {
			return b.TransferLead(ctx, in.Node)
		}),
		answering(calls.GetPlacement, func(ctx context.Context, _ calls.None) (api.Placement, error) {
			return b.Placement(ctx)
		}),
		answering(calls.GetAutopilot, func(ctx context.Context, _ calls.None) (api.Autopilot, error) {
			return b.Autopilot(ctx, nil)
		}),
		answering(calls.SetAutopilot, func(ctx context.Context, in calls.With[api.Autopilot]) (api.Autopilot, error) {
			return b.Autopilot(ctx, &in.Body)
		}),
		answering(calls.CreateJoinToken, func(ctx context.Context, in calls.With[api.JoinTokenCreate]) (api.JoinToken, error) {
			return b.CreateJoinToken(ctx, in.Body)
		}),
		answering(calls.ListJoinTokens, func(ctx context.Context, _ calls.None) (api.JoinTokenList, error) {
			items, err := b.JoinTokens(ctx)
			return api.JoinTokenList{Items: items}, err
		}),
		doing(calls.RevokeJoinToken, func(ctx context.Context, in calls.OfToken) error {
			return b.RevokeJoinToken(ctx, in.Token)
		}),
		answering(calls.ListCertificates, func(ctx context.Context, _ calls.None) (api.CertificateList, error) {
			return b.Rights().Certificates(ctx)
		}),
		answering(calls.RevokeCertificates, func(ctx context.Context, in calls.With[api.Revocation]) (api.CertificateList, error) {
			return b.Rights().Revoke(ctx, in.Body)
		}),
		answering(calls.GrantGroup, func(ctx context.Context, in calls.With[api.Grant]) (api.Granted, error) {
			return b.Rights().Grant(ctx, in.Body)
		}),
	}
}
