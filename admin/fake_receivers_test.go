package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) AddAlertReceiver(_ context.Context, in api.ReceiverCreate) (api.AlertReceiver, error) {
	return api.AlertReceiver{ID: "1", Name: "mail server " + in.MailServer}, nil
}

func (f *fake) RemoveAlertReceiver(context.Context, string) error { return api.ErrNotFound }

func (f *fake) SiteReport() (api.SiteReport, error) { return api.SiteReport{}, nil }
