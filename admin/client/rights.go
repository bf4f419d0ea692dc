package client

import (
	"context"
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Certificates lists those that the cluster knows.
func (c *Client) Certificates(ctx context.Context) (api.CertificateList, error) {
	var v api.CertificateList
	err := c.call(ctx, http.MethodGet, root+"/cluster/certificates", nil, &v)
	return v, err
}

// Revoke ends the certificates of a name for good.
func (c *Client) Revoke(ctx context.Context, r api.Revocation) (api.CertificateList, error) {
	var v api.CertificateList
	err := c.call(ctx, http.MethodPost, root+"/cluster/revoke", r, &v)
	return v, err
}

// Grant lets a gateway read and take the group of another one, or no longer.
func (c *Client) Grant(ctx context.Context, g api.Grant) (api.Granted, error) {
	var v api.Granted
	err := c.call(ctx, http.MethodPost, root+"/cluster/grant", g, &v)
	return v, err
}
