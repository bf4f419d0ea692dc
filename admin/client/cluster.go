package client

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Cluster describes the provider cluster.
func (c *Client) Cluster(ctx context.Context) (api.Cluster, error) {
	return Do(ctx, c, calls.GetCluster, calls.None{})
}

// RemoveNode removes a node from the cluster. With force, it does so even if too few other nodes
// have its data.
func (c *Client) RemoveNode(ctx context.Context, name string, force bool) (api.Cluster, error) {
	return Do(ctx, c, calls.RemoveNode, calls.RemoveNodeIn{Node: name, Force: force})
}

// ReplaceNode removes an unreachable node, or any node with force.
func (c *Client) ReplaceNode(ctx context.Context, node string, force bool) (api.Placement, error) {
	return Do(ctx, c, calls.ReplaceNode, calls.ReplaceNodeIn{Node: node, Force: force})
}

// TransferLead makes another node the leader; the name may be empty.
func (c *Client) TransferLead(ctx context.Context, node string) (api.Cluster, error) {
	return Do(ctx, c, calls.TransferLead, calls.TransferLeadIn{Node: node})
}

// Placement lists the groups that are not yet on their assigned nodes.
func (c *Client) Placement(ctx context.Context) (api.Placement, error) {
	return Do(ctx, c, calls.GetPlacement, calls.None{})
}

// Autopilot returns the settings, after replacing them if set is given.
func (c *Client) Autopilot(ctx context.Context, set *api.Autopilot) (api.Autopilot, error) {
	if set == nil {
		return Do(ctx, c, calls.GetAutopilot, calls.None{})
	}
	return Do(ctx, c, calls.SetAutopilot, calls.With[api.Autopilot]{Body: *set})
}

// CreateJoinToken makes a token that admits one machine.
func (c *Client) CreateJoinToken(ctx context.Context, t api.JoinTokenCreate) (api.JoinToken, error) {
	return Do(ctx, c, calls.CreateJoinToken, calls.With[api.JoinTokenCreate]{Body: t})
}

// JoinTokens lists the tokens that the cluster remembers.
func (c *Client) JoinTokens(ctx context.Context) ([]api.JoinToken, error) {
	v, err := Do(ctx, c, calls.ListJoinTokens, calls.None{})
	return v.Items, err
}

// RevokeJoinToken revokes a token.
func (c *Client) RevokeJoinToken(ctx context.Context, id string) error {
	_, err := Do(ctx, c, calls.RevokeJoinToken, calls.OfToken{Token: id})
	return err
}

// Certificates lists the certificates that the cluster knows.
func (c *Client) Certificates(ctx context.Context) (api.CertificateList, error) {
	return Do(ctx, c, calls.ListCertificates, calls.None{})
}

// Revoke permanently revokes the certificates of a name.
func (c *Client) Revoke(ctx context.Context, r api.Revocation) (api.CertificateList, error) {
	return Do(ctx, c, calls.RevokeCertificates, calls.With[api.Revocation]{Body: r})
}

// Grant gives or withdraws a gateway's right to read and take over another gateway's group.
func (c *Client) Grant(ctx context.Context, g api.Grant) (api.Granted, error) {
	return Do(ctx, c, calls.GrantGroup, calls.With[api.Grant]{Body: g})
}
