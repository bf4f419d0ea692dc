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

// RemoveNode removes a provider from the cluster; forced, also when too few others have what it stores.
func (c *Client) RemoveNode(ctx context.Context, name string, force bool) (api.Cluster, error) {
	return Do(ctx, c, calls.RemoveNode, calls.RemoveNodeIn{Node: name, Force: force})
}

// ReplaceNode removes a node that does not answer, or any when forced.
func (c *Client) ReplaceNode(ctx context.Context, node string, force bool) (api.Placement, error) {
	return Do(ctx, c, calls.ReplaceNode, calls.ReplaceNodeIn{Node: node, Force: force})
}

// TransferLead makes another node the leader; the name may be empty.
func (c *Client) TransferLead(ctx context.Context, node string) (api.Cluster, error) {
	return Do(ctx, c, calls.TransferLead, calls.TransferLeadIn{Node: node})
}

// Placement tells which groups are not yet where they should be.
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

// Certificates lists those that the cluster knows.
func (c *Client) Certificates(ctx context.Context) (api.CertificateList, error) {
	return Do(ctx, c, calls.ListCertificates, calls.None{})
}

// Revoke ends the certificates of a name for good.
func (c *Client) Revoke(ctx context.Context, r api.Revocation) (api.CertificateList, error) {
	return Do(ctx, c, calls.RevokeCertificates, calls.With[api.Revocation]{Body: r})
}

// Grant lets a gateway read and take the group of another one, or no longer.
func (c *Client) Grant(ctx context.Context, g api.Grant) (api.Granted, error) {
	return Do(ctx, c, calls.GrantGroup, calls.With[api.Grant]{Body: g})
}
