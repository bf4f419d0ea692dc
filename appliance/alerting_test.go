package appliance

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/monitor/alerts"
	"github.com/weirstor/weir/tests/testenv"
)

// A verification mismatch raises an alert that reaches a webhook, the alert list and the events. A
// later clean verification resolves it.
func TestAlertsOfASystem(t *testing.T) {
	got := make(chan alerts.Message, 8)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var m alerts.Message
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
			t.Error(err)
		}
		got <- m
	}))
	defer hook.Close()

	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 4096}}
	c.Alerts.Webhooks = []config.Webhook{{URL: hook.URL}}
	full := 1.0
	c.Alerts.Rules = map[config.RuleName]config.AlertRule{api.RuleCapacity: {Limit: &full}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	testenv.Until(t, "the cluster has answered", func() bool { return s.overview.Health().State == api.HealthOK })
	now := time.Now()
	s.alerting.Verified(api.VerifyVolume{Volume: "v", Differ: []api.Range{{Off: 4096, Len: 4096}}})
	s.alerting.Evaluate(now)

	if m := <-got; m.Rule != api.RuleMismatch || m.Status != alerts.StatusFiring || m.System != s.proc.CertName {
		t.Errorf("%+v", m)
	}
	if l := s.alerting.Alerts(); len(l.Items) != 1 || l.Items[0].State != "firing" || len(l.Rules) == 0 || len(l.Receivers) != 1 {
		t.Errorf("%+v", l)
	}

	s.alerting.Verified(api.VerifyVolume{Volume: "v", Equal: true})
	s.alerting.Evaluate(now.Add(time.Second))
	s.alerting.Evaluate(now.Add(2 * alerts.ClearFor))

	if m := <-got; m.Status != alerts.StatusResolved {
		t.Errorf("%+v", m)
	}

	r, err := s.alerting.TestAlerts(t.Context())
	if err != nil || len(r.Receivers) != 1 || r.Receivers[0].Error != "" {
		t.Errorf("%+v, %v", r, err)
	}
	if m := <-got; m.Status != alerts.StatusTest {
		t.Errorf("%+v", m)
	}
}
