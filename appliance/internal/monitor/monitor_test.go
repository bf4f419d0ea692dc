package monitor

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/appliance/internal/monitor/alerts"
	"github.com/weirstor/weir/appliance/space"
)

// The status, from which the metrics are made, has the name under which 0.1.0 reports a failed
// disk.
func TestStatusHasAlertAlias(t *testing.T) {
	p := &daemon.Process{Config: config.Default(), Log: slog.New(slog.DiscardHandler), EventLog: admin.NewEventLog()}
	p.Config.Data = t.TempDir()
	overview, a := New(p, nil, group.NewSet(p, nil), nil, "")
	overview.Places = func(context.Context) []space.Place { return nil }

	if err := a.Start(); err != nil {
		t.Fatal(err)
	}
	defer p.Closers.Close()

	a.mu.Lock()
	for _, at := range []time.Time{time.Now(), time.Now().Add(time.Minute)} {
		a.mu.engine.Step(at, []alerts.Observation{{Rule: api.RuleDiskFailed, Subject: "/d", Value: 1}})
	}
	a.mu.Unlock()

	list := a.firing()
	if !slices.ContainsFunc(list, func(a api.Alert) bool { return a.Rule == "disk_failed" && a.Alias == "disk_conflict" }) {
		t.Errorf("alerts: %+v", list)
	}
}
