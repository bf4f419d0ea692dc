package monitor

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/monitor/alerts"
)

// The state of an incident is read and written as in testdata/alerts.json, which has the format of docs/formats/admin.md.
func TestAlertStateFormat(t *testing.T) {
	p := &daemon.Process{Role: api.RoleProvider, Config: config.Config{Data: t.TempDir()}, Log: slog.New(slog.DiscardHandler), Journal: admin.NewJournal()}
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
