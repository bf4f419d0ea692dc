package appliance

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	adminclient "github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/monitor/alerts"
)

// A receiver is added only if it accepts the test message. It gets alerts after a restart, and its
// secrets are in no other file.
func TestAddAlertReceiver(t *testing.T) {
	got := make(chan alerts.Message, 16)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var m alerts.Message
		if json.NewDecoder(r.Body).Decode(&m) != nil || r.Header.Get("Authorization") != "Bearer hush-token" {
			w.WriteHeader(http.StatusUnauthorized)
		} else if m.Status == alerts.StatusTest || m.Rule == api.RuleMismatch {
			got <- m
		}
	}))
	defer hook.Close()

	c, ctx, ok := testConfig(t), t.Context(), ending(t, nil)
	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	d, err := adminclient.New(adminclient.Options{Data: c.Data})
	ok(nil, err)
	defer d.Close()

	add := func(in api.ReceiverCreate) (api.AlertReceiver, error) {
		return adminclient.Do(ctx, d, calls.AddAlertReceiver, calls.With[api.ReceiverCreate]{Body: in})
	}

	url, server := hook.URL+"/hush-path", hook.Listener.Addr().String()
	for field, in := range map[string]api.ReceiverCreate{
		"webhook_url": {WebhookURL: url, MailServer: server},
		"mail_server": {From: "a@example.com"},
		"password":    {MailServer: server, User: "u"},
		"tls":         {MailServer: server, TLS: "off", User: "u", Password: "hush-password"},
		"to":          {MailServer: server, From: "a@example.com", To: []string{"nobody"}},
	} {
		if _, err := add(in); err == nil || api.ProblemOf(err).Field != field {
			t.Errorf("%+v: %v, want an error about %s", in, err, field)
		}
	}

	ending(t, api.ErrConflict)(add(api.ReceiverCreate{WebhookURL: url, Token: "wrong"}))
	added, err := add(api.ReceiverCreate{WebhookURL: url, Token: "hush-token"})
	ok(nil, err)

	if m := <-got; m.Status != alerts.StatusTest {
		t.Errorf("%+v", m)
	}

	// The same receiver again would deliver each alert twice.
	ending(t, api.ErrConflict)(add(api.ReceiverCreate{WebhookURL: url, Token: "hush-token"}))

	stop(t, s)
	s = start(t, api.RoleAll, c)
	if list := s.alerting.Alerts().Receivers; len(list) != 1 || list[0] != added {
		t.Fatalf("after a restart: %+v, want %+v", list, added)
	}

	s.alerting.SetMismatch("volume v", "it differs")
	s.alerting.Evaluate(time.Now())
	if m := <-got; m.Status != alerts.StatusFiring {
		t.Errorf("%+v", m)
	}

	ok(nil, s.alerting.RemoveAlertReceiver(ctx, added.ID))
	ending(t, api.ErrNotFound)(nil, s.alerting.RemoveAlertReceiver(ctx, added.ID))
	if list := s.alerting.Alerts().Receivers; len(list) != 0 {
		t.Errorf("after the removal: %+v", list)
	}

	ok(nil, filepath.WalkDir(filepath.Join(c.Data, "admin"), func(path string, _ os.DirEntry, _ error) error {
		if b, _ := os.ReadFile(path); strings.Contains(string(b), "hush-") {
			t.Errorf("%s has a secret", path)
		}
		return nil
	}))
}
