package migration

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target"
)

// newGroup returns a group with one volume, and without a cluster.
func newGroup(t *testing.T) (*group.Group, *intercept.Volume) {
	c := config.Default()
	c.Data, c.LogBudget = t.TempDir(), 256<<20

	shared := group.NewShared(&daemon.Process{
		Config:   c,
		Log:      slog.New(slog.DiscardHandler),
		EventLog: admin.NewEventLog(),
	}, new(cluster.Client), nil, nil, nil, nil)

	if err := shared.Open(); err != nil {
		t.Fatal(err)
	}

	g, err := group.Recover(group.NewEntry(shared, api.DefaultGroup, time.Now()).Home, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.Close() })

	v, err := g.Path.CreateVolume(intercept.VolumeSpec{Name: "v", Size: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	return g, v
}

// Writes held by a cutover that has not reached its fence fail on shutdown, so that the frontends
// can close.
func TestHeldWritesEndAtStop(t *testing.T) {
	g, v := newGroup(t)
	g.Path.Hold()
	x := &migration{g: g, m: &migrate.Migration{ID: "m", State: migrate.Fenced}}
	written := make(chan error, 1)
	go func() { written <- v.WriteAt(make([]byte, 4096), 0, false) }()
	g.Attach("migration", x)

	if err := g.Release(); err != nil {
		t.Fatal(err)
	}
	if err := <-written; !errors.Is(err, target.ErrFenced) {
		t.Errorf("a held write: %v", err)
	}
	if _, _, _, err := x.begin(t.Context()); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("a cutover after that: %v", err)
	}
}
