package admin

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) ExplainLag(_ context.Context, group string) (api.Lag, error) {
	if group != "main" && group != "g1" {
		return api.Lag{}, fmt.Errorf("%w: group %q", api.ErrNotFound, group)
	}

	return api.Lag{
		Group:      "main",
		At:         time.Now(),
		LagSeconds: 12,
		Behind:     true,
		Bottleneck: api.LagLink,
		Reason:     "the link",
		Stage:      "link",
		Stages:     []api.LagStage{{Stage: "link", Seconds: 50, Share: 0.8}},
	}, nil
}

func (f *fake) Alerts() api.Alerts {
	return api.Alerts{
		Items: []api.Alert{{Rule: "lag", Level: "warning", Subject: "main", State: "firing", Text: "behind"}},
		Rules: []api.AlertRule{{Name: "lag", Level: "warning", Limit: 300, About: "age"}},
	}
}

func (f *fake) TestAlerts(context.Context) (api.AlertTest, error) {
	return api.AlertTest{Receivers: []api.AlertReceiver{{Name: "mail", Error: "refused"}}}, nil
}

func (f *fake) SilenceAlerts(_ context.Context, c api.SilenceCreate, by string) (api.Silence, error) {
	return api.Silence{ID: "s1", Rule: c.Rule, Subject: c.Subject, By: by, Reason: c.Reason}, nil
}

func (f *fake) EndSilence(_ context.Context, id string) error {
	if id != "s1" {
		return fmt.Errorf("%w: silence %q", api.ErrNotFound, id)
	}
	return nil
}

func (f *fake) SupportBundle(_ context.Context, w io.Writer, metrics, events []byte) error {
	_, err := fmt.Fprintf(w, "%d %d", len(metrics), len(events))
	return err
}
