package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

type fakeRights struct{}

func (*fake) Rights() Rights { return fakeRights{} }

func (fakeRights) Certificates(context.Context) (api.CertificateList, error) {
	return api.CertificateList{Items: []api.Certificate{{Name: "gw", Role: "gateway", State: "accepted"}}}, nil
}

func (fakeRights) Revoke(_ context.Context, r api.Revocation) (api.CertificateList, error) {
	return api.CertificateList{Items: []api.Certificate{{Name: r.Name, Role: "gateway", State: "revoked"}}}, nil
}

func (fakeRights) Grant(_ context.Context, g api.Grant) (api.Granted, error) {
	return api.Granted{Group: g.Group, Gateways: []string{"gw", g.Gateway}}, nil
}

func (fakeRights) Sites(context.Context) (api.SiteList, error) {
	return api.SiteList{Items: []api.Site{{Name: "home", Gateways: []string{"gw1"}}}}, nil
}

func (fakeRights) ChangeSite(_ context.Context, in api.SiteChange) (api.SiteList, error) {
	return api.SiteList{Items: []api.Site{in.Site}}, nil
}
