package appliance

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/monitor/alerts"
	"github.com/weirstor/weir/tests/testenv"
)

// A receiver that was unreachable until the gateway stopped gets the message from the next process,
// exactly once.
func TestMessagesOverRestart(t *testing.T) {
	var away atomic.Bool
	tried, got := make(chan struct{}, 100), make(chan alerts.Message, 100)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if away.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			tried <- struct{}{}
			return
		}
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
	away.Store(true)
	s := start(t, api.RoleAll, c)
	s.alerting.Verified(api.VerifyVolume{Volume: "v", Differ: []api.Range{{Off: 4096, Len: 4096}}})
	s.alerting.Evaluate(time.Now())
	<-tried
	stop(t, s)

	away.Store(false)
	s = start(t, api.RoleAll, c)
	testenv.Until(t, "a message after the restart", func() bool { return len(got) == 1 && len(s.alerting.Sender.Waiting()) == 0 })

	if m := <-got; m.Rule != api.RuleMismatch || m.Status != alerts.StatusFiring {
		t.Errorf("told after the restart: %+v", m)
	}

	stop(t, s)
	if kept, err := os.ReadFile(filepath.Join(c.Data, daemon.AdminDir, "alerts.json")); err != nil || strings.Contains(string(kept), "waiting") {
		t.Errorf("what was sent still waits: %s, %v", kept, err)
	}
}

// Firing alerts, their start times and silences survive a restart. A damaged state file is set
// aside and reported.
func TestAlertsOverRestart(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 4096}}
	full := 1.0
	c.Alerts.Rules = map[config.RuleName]config.AlertRule{api.RuleCapacity: {Limit: &full}}
	s := start(t, api.RoleAll, c)
	now := time.Now()
	s.alerting.Verified(api.VerifyVolume{Volume: "v", Differ: []api.Range{{Off: 4096, Len: 4096}}})
	s.alerting.Evaluate(now)

	if _, err := s.alerting.SilenceAlerts(t.Context(), api.SilenceCreate{
		Rule:       api.RuleMismatch,
		ForSeconds: 3600,
		Reason:     "known",
	}, "ann"); err != nil {
		t.Fatal(err)
	}

	stop(t, s)

	s = start(t, api.RoleAll, c)
	s.alerting.Evaluate(now.Add(2 * alerts.ClearFor))
	l := s.alerting.Alerts()
	if len(l.Items) != 1 || l.Items[0].State != "firing" || !l.Items[0].Since.Equal(now) || l.Items[0].SilencedUntil.IsZero() ||
		len(l.Silences) != 1 || l.Silences[0].By != "ann" {
		t.Errorf("after a restart: %+v", l)
	}

	if err := s.alerting.EndSilence(t.Context(), l.Silences[0].ID); err != nil {
		t.Error(err)
	}

	stop(t, s)

	file := filepath.Join(c.Data, daemon.AdminDir, "alerts.json")
	if err := os.WriteFile(file, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}

	s = start(t, api.RoleAll, c)
	defer stop(t, s)

	if l := s.alerting.Alerts(); len(l.Items)+len(l.Silences) != 0 {
		t.Errorf("of a damaged file: %+v", l)
	}
	if b, err := os.ReadFile(file + ".damaged"); err != nil || string(b) != "{" {
		t.Errorf("put aside: %q, %v", b, err)
	}

	told := false
	for _, e := range s.proc.EventLog.Since(0) {
		told = told || e.Kind == "alert.forgotten" && strings.Contains(e.Text, file)
	}

	if !told {
		t.Error("nobody is told of the damaged file")
	}
}
