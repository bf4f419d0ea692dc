package monitor

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/monitor/alerts"
)

// The state of an incident is read and written as in testdata/alerts.json, which has the format of
// docs/dev/formats/admin.md.
func TestAlertStateFormat(t *testing.T) {
	p := &daemon.Process{
		Role:     api.RoleProvider,
		Config:   config.Config{Data: t.TempDir()},
		Log:      slog.New(slog.DiscardHandler),
		EventLog: admin.NewEventLog(),
	}

	a, path := &Alerter{proc: p, Sender: new(alerts.Sender)}, filepath.Join(p.Config.Data, daemon.AdminDir, alertsFile)
	rules, _ := alerts.Rules(config.Alerts{}, 0)
	a.mu.engine = alerts.NewEngine(rules)

	fixture, err := os.ReadFile("testdata/alerts.json")
	if err := errors.Join(err, os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, fixture, 0o600), a.restore(), os.Remove(path), a.persist()); err != nil {
		t.Fatal(err)
	}
	if written, err := os.ReadFile(path); err != nil || !bytes.Equal(bytes.Join(bytes.Fields(written), nil), bytes.Join(bytes.Fields(fixture), nil)) {
		t.Errorf("wrote %s: %v", written, err)
	}
}

// A gateway that restarts just after a failback must not tell the nodes again that its group is
// read-only.
func TestSavedAlertsAreNotReportedBeforeAnEvaluation(t *testing.T) {
	rules, _ := alerts.Rules(config.Alerts{}, 0)
	readOnly := []alerts.Observation{{Rule: api.RuleReadOnly, Subject: "main", Value: 1, Text: "it was failed over"}}
	now := time.Now()
	before := alerts.NewEngine(rules)
	before.Step(now.Add(-time.Hour), readOnly)
	before.Notifications(now, before.Step(now, readOnly))
	before.Step(now, nil)

	for _, observed := range [][]alerts.Observation{nil, readOnly} {
		a := &Alerter{proc: &daemon.Process{Role: api.RoleGateway}}
		a.mu.engine = alerts.NewEngine(rules)
		if err := a.mu.engine.Restore(before.State()); err != nil {
			t.Fatal(err)
		}
		if current, known := a.currentHostAlerts(); known {
			t.Errorf("before an evaluation, the report has %v", current)
		}

		a.mu.engine.Step(now, observed)
		a.mu.facts = &alerts.Facts{}
		if current, known := a.currentHostAlerts(); !known || len(current) != len(observed) {
			t.Errorf("after %d observations, the report has %v, and is known: %t", len(observed), current, known)
		}
	}
}
