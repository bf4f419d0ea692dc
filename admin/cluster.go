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

// Membership controls joining the cluster, its leader, and the removal of lost nodes and of groups.
type Membership interface {
	// CreateJoinToken makes a token that admits one machine. Its secret is not kept.
	CreateJoinToken(ctx context.Context, t api.JoinTokenCreate) (api.JoinToken, error)
	JoinTokens(ctx context.Context) ([]api.JoinToken, error)
	RevokeJoinToken(ctx context.Context, id string) error
	// TransferLead makes another node the leader; the name may be empty.
	TransferLead(ctx context.Context, node string) (api.Cluster, error)
	// ReplaceNode removes an unreachable node. For a reachable node it returns api.ErrConflict,
	// unless forced.
	ReplaceNode(ctx context.Context, node string, force bool) (api.Placement, error)
	Placement(ctx context.Context) (api.Placement, error)
	// Autopilot returns the settings, after replacing them if set is given.
	Autopilot(ctx context.Context, set *api.Autopilot) (api.Autopilot, error)
	// PurgeGroup deletes a group and all its recovery points from the cluster. It returns
	// api.ErrConflict while a gateway, lock, pin or standby disk needs the group.
	PurgeGroup(ctx context.Context, group string, dryRun bool) (api.GroupPurged, error)
}

// Rights controls which certificates the cluster accepts and which gateways may access a group. At
// a gateway, every method returns api.ErrForbidden.
type Rights interface {
	Certificates(ctx context.Context) (api.CertificateList, error)
	// Revoke revokes all certificates issued for a name so far, and returns the certificates that
	// the cluster knows.
	Revoke(ctx context.Context, r api.Revocation) (api.CertificateList, error)
	Grant(ctx context.Context, g api.Grant) (api.Granted, error)
	Sites(ctx context.Context) (api.SiteList, error)
	// ChangeSite returns all sites. After an error, a part of the change may have been made.
	ChangeSite(ctx context.Context, in api.SiteChange) (api.SiteList, error)
}

func clusterRoutes(b Backend) []*route {
	return []*route{
		jsonRoute(calls.GetCluster, func(ctx context.Context, _ calls.None) (api.Cluster, error) {
			return b.Cluster.Cluster(ctx)
		}),
		jsonRoute(calls.RemoveNode, func(ctx context.Context, in calls.RemoveNodeIn) (api.Cluster, error) {
			return b.Cluster.RemoveNode(ctx, in.Node, in.Force)
		}),
		jsonRoute(calls.ReplaceNode, func(ctx context.Context, in calls.ReplaceNodeIn) (api.Placement, error) {
			return b.Membership.ReplaceNode(ctx, in.Node, in.Force)
		}),
		jsonRoute(calls.TransferLead, func(ctx context.Context, in calls.TransferLeadIn) (api.Cluster, error) {
			return b.Membership.TransferLead(ctx, in.Node)
		}),
		jsonRoute(calls.GetPlacement, func(ctx context.Context, _ calls.None) (api.Placement, error) {
			return b.Membership.Placement(ctx)
		}),
		jsonRoute(calls.GetAutopilot, func(ctx context.Context, _ calls.None) (api.Autopilot, error) {
			return b.Membership.Autopilot(ctx, nil)
		}),
		jsonRoute(calls.SetAutopilot, func(ctx context.Context, in calls.With[api.Autopilot]) (api.Autopilot, error) {
			return b.Membership.Autopilot(ctx, &in.Body)
		}),
		jsonRoute(calls.CreateJoinToken, func(ctx context.Context, in calls.With[api.JoinTokenCreate]) (api.JoinToken, error) {
			return b.Membership.CreateJoinToken(ctx, in.Body)
		}),
		jsonRoute(calls.ListJoinTokens, func(ctx context.Context, _ calls.None) (api.JoinTokenList, error) {
			items, err := b.Membership.JoinTokens(ctx)
			return api.JoinTokenList{Items: items}, err
		}),
		emptyRoute(calls.RevokeJoinToken, func(ctx context.Context, in calls.OfToken) error {
			return b.Membership.RevokeJoinToken(ctx, in.Token)
		}),
		jsonRoute(calls.ListCertificates, func(ctx context.Context, _ calls.None) (api.CertificateList, error) {
			return b.Rights.Certificates(ctx)
		}),
		jsonRoute(calls.RevokeCertificates, func(ctx context.Context, in calls.With[api.Revocation]) (api.CertificateList, error) {
			return b.Rights.Revoke(ctx, in.Body)
		}),
		jsonRoute(calls.ListSites, func(ctx context.Context, _ calls.None) (api.SiteList, error) {
			return b.Rights.Sites(ctx)
		}),
		jsonRoute(calls.ChangeSite, func(ctx context.Context, in calls.With[api.SiteChange]) (api.SiteList, error) {
			return b.Rights.ChangeSite(ctx, in.Body)
		}),
		jsonRoute(calls.GrantGroup, func(ctx context.Context, in calls.With[api.Grant]) (api.Granted, error) {
			return b.Rights.Grant(ctx, in.Body)
		}),
	}
}
