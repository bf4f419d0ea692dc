package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Status returns the state of the whole system.
func (c *Client) Status(ctx context.Context) (api.Status, error) {
	return Do(ctx, c, calls.GetStatus, calls.None{})
}

// Sessions lists the connections of hosts.
func (c *Client) Sessions(ctx context.Context) ([]api.Session, error) {
	return all[api.Session](ctx, c, calls.ListSessions, calls.Page{})
}

// Alerts returns the alerts, their rules and their receivers.
func (c *Client) Alerts(ctx context.Context) (api.Alerts, error) {
	return Do(ctx, c, calls.ListAlerts, calls.None{})
}

// SilenceAlerts suppresses alert notifications for a period.
func (c *Client) SilenceAlerts(ctx context.Context, s api.SilenceCreate) (api.Silence, error) {
	return Do(ctx, c, calls.SilenceAlerts, calls.With[api.SilenceCreate]{Body: s})
}

// EndSilence ends a silence early.
func (c *Client) EndSilence(ctx context.Context, id string) error {
	_, err := Do(ctx, c, calls.EndSilence, calls.OfSilence{Silence: id})
	return err
}

// TestAlerts sends a test message to each receiver.
func (c *Client) TestAlerts(ctx context.Context) (api.AlertTest, error) {
	return Do(ctx, c, calls.TestAlerts, calls.None{})
}

// Audit returns at most limit entries of the audit log, the newest first. filter has who, action,
// target, since, until, failed.
func (c *Client) Audit(ctx context.Context, filter url.Values, limit int) ([]api.AuditEntry, error) {
	decoded, err := calls.ListAudit.Decode(calls.Request{Query: filter})
	if err != nil {
		return nil, err
	}

	var out []api.AuditEntry
	for in := decoded.(calls.ListAuditIn); ; {
		in.Limit = min(max(limit-len(out), 1), in.Limit)
		v, err := Do(ctx, c, calls.ListAudit, in)
		if err != nil {
			return nil, err
		}
		if out, in.Cursor = append(out, v.Items...), v.Next; v.Next == "" || len(out) >= limit {
			return out, nil
		}
	}
}

// Events calls event for each stored event and each new one. If state is not nil, it receives the
// status once a second. Events returns when ctx ends or the daemon stops.
func (c *Client) Events(ctx context.Context, event func(api.Event), state func(api.Status)) error {
	var in calls.ListEventsIn
	if state != nil {
		in.Status = time.Second
	}

	return c.stream(ctx, calls.ListEvents.Spec, in, func(kind string, data []byte) (bool, error) {
		switch kind {
		case "event":
			var e api.Event
			if err := json.Unmarshal(data, &e); err != nil {
				return true, err
			}
			event(e)
		case "status":
			var s api.Status
			if err := json.Unmarshal(data, &s); err != nil {
				return true, err
			}
			if state != nil {
				state(s)
			}
		}

		return false, nil
	})
}

// Health returns the daemon's health. The error is nil if and only if the frontends are open.
func (c *Client) Health(ctx context.Context) (api.Health, error) {
	resp, err := c.request(ctx, http.MethodGet, "/healthz", calls.Request{})
	if err != nil {
		return api.Health{}, err
	}
	defer resp.Body.Close()

	var h api.Health
	healthy := resp.StatusCode == http.StatusOK
	resp.StatusCode = http.StatusOK // the body is a Health in both cases

	if err := decodeAnswer(resp, &h); err != nil {
		return h, err
	}
	if !healthy {
		return h, api.Advise(api.ErrUnavailable, "the system is %s: %s", h.State, h.Reason)
	}
	return h, nil
}
