package admin

import (
	"context"
	"net/http"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
)

// Rights is whose certificates count in the cluster, and which gateways may reach a group. At a gateway all of it is api.ErrForbidden.
type Rights interface {
	Certificates(ctx context.Context) (api.CertificateList, error)
	// Revoke ends the certificates that were issued for a name so far, and lists those that the cluster knows.
	Revoke(ctx context.Context, r api.Revocation) (api.CertificateList, error)
	Grant(ctx context.Context, g api.Grant) (api.Granted, error)
}

func (s *Server) rightsRoutes() []route {
	return []route{
		{Method: http.MethodGet, Path: "/cluster/certificates", ID: "listCertificates", Role: auth.Admin, Summary: "Certificates that the cluster knows",
			Response: api.CertificateList{}, Status: http.StatusOK,
			serve: func(ctx context.Context, _ *request) (any, error) { return s.backend.Rights().Certificates(ctx) }},
		{Method: http.MethodPost, Path: "/cluster/revoke", ID: "revokeCertificates", Role: auth.Admin, Summary: "End the certificates of a machine for good; a node is removed first",
			Request: api.Revocation{}, Response: api.CertificateList{}, Status: http.StatusOK,
			serve: taking(func(ctx context.Context, _ *request, r api.Revocation) (any, error) {
				return s.backend.Rights().Revoke(ctx, r)
			})},
		{Method: http.MethodPost, Path: "/cluster/grant", ID: "grantGroup", Role: auth.Admin, Summary: "Let a gateway read and take the group of another one, or no longer",
			Request: api.Grant{}, Response: api.Granted{}, Status: http.StatusOK,
			serve: taking(func(ctx context.Context, _ *request, g api.Grant) (any, error) {
				return s.backend.Rights().Grant(ctx, g)
			})},
	}
}
