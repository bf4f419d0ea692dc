package web

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) Schedules(string) ([]api.Schedule, error) {
	return []api.Schedule{{
		Name:        "nightly",
		ScheduleSet: api.ScheduleSet{At: "02:00", ExpireSeconds: 14 * 24 * 3600},
		Error:       "the hook failed",
	}}, nil
}

func (f *fake) Sites(context.Context) (api.SiteList, error) {
	return api.SiteList{Items: []api.Site{{Name: "standby", Gateways: []string{"gw2"}, Nodes: []string{"p1"}}}}, nil
}

func (f *fake) Certificates(context.Context) (api.CertificateList, error) {
	return api.CertificateList{Items: []api.Certificate{
		{Name: "gw1", Role: "gateway", State: "accepted"},
		{Name: "gw2", Role: "gateway", State: "accepted"},
		{Name: "gw3", Role: "gateway", State: "revoked"},
		{Name: "p1", Role: "node", State: "accepted"},
	}}, nil
}
