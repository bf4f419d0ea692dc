package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
)

// Alerter monitors the system and sends alerts.
type Alerter interface {
	Alerts() api.Alerts
	// SiteReport makes no network call.
	SiteReport() (api.SiteReport, error)
	// TestAlerts sends a test message to each receiver, and returns when all have answered.
	TestAlerts(ctx context.Context) (api.AlertTest, error)
	// AddAlertReceiver sends a test message to a new receiver, and adds it durably if the message
	// is accepted.
	AddAlertReceiver(ctx context.Context, in api.ReceiverCreate) (api.AlertReceiver, error)
	// RemoveAlertReceiver durably removes a receiver that AddAlertReceiver has added, and drops the
	// messages that wait for it.
	RemoveAlertReceiver(ctx context.Context, id string) error
	// SilenceAlerts suppresses notifications for a period. by is the caller's name. The silence is
	// durable when the method returns.
	SilenceAlerts(ctx context.Context, s api.SilenceCreate, by string) (api.Silence, error)
	// EndSilence ends a silence early. The change is durable when the method returns.
	EndSilence(ctx context.Context, id string) error
}

func alertRoutes(b Alerter) []*route {
	return []*route{
		jsonRoute(calls.ListAlerts, func(_ context.Context, _ calls.None) (api.Alerts, error) {
			return b.Alerts(), nil
		}),
		jsonRoute(calls.GetSiteReport, func(_ context.Context, _ calls.None) (api.SiteReport, error) {
			return b.SiteReport()
		}),
		jsonRoute(calls.TestAlerts, func(ctx context.Context, _ calls.None) (api.AlertTest, error) {
			return b.TestAlerts(ctx)
		}),
		jsonRoute(calls.AddAlertReceiver, func(ctx context.Context, in calls.With[api.ReceiverCreate]) (api.AlertReceiver, error) {
			return b.AddAlertReceiver(ctx, in.Body)
		}),
		emptyRoute(calls.RemoveAlertReceiver, func(ctx context.Context, in calls.OfReceiver) error {
			return b.RemoveAlertReceiver(ctx, in.Receiver)
		}),
		jsonRoute(calls.SilenceAlerts, func(ctx context.Context, in calls.With[api.SilenceCreate]) (api.Silence, error) {
			return b.SilenceAlerts(ctx, in.Body, auth.From(ctx).Name)
		}),
		emptyRoute(calls.EndSilence, func(ctx context.Context, in calls.OfSilence) error {
			return b.EndSilence(ctx, in.Silence)
		}),
	}
}
