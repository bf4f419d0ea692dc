package server

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/target/backoff"
)

// promotedGateway reports a failover until the agent has reported what it has done, and then
// calls done.
type promotedGateway struct {
	protect.Target
	failedOver bool
	done       func()
}

func (g promotedGateway) Report(ctx context.Context, _ string, in api.ProtectorReport) (api.ProtectorOrders, error) {
	if in.Error != "" {
		g.done()
	}
	return api.ProtectorOrders{
		Version:    "1",
		Stop:       api.ProtectionPromoted,
		FailedOver: g.failedOver,
	}, backoff.Sleep(ctx, 10*time.Millisecond)
}

// The server shuts down at each boot, even though its hook fails, until the failover is undone. Its
// copy keeps running.
func TestFailedOverServerShutsDown(t *testing.T) {
	s := newFakeServer(t)
	s.boot("1", "4")
	disks, err := s.Disks()
	s.must(err)

	in := installation{Settings: Settings{Machine: "db"}}
	in.Disks = []diskRef{{Name: "vda", Port: disks[0].Port}}
	s.must(in.save(s.Host))
	log := s.Path("/log")
	s.put("/", failedOverHook, "#!/bin/sh\necho $WEIR_MACHINE >>"+log+"; exit 1", systemctlPath, "#!/bin/sh\necho $1 >>"+log)

	for boot, want := range []struct {
		slot       string
		failedOver bool
		shutdowns  int
	}{{"4", true, 1}, {"4", true, 2}, {"5", true, 2}, {"4", false, 2}} {
		s.boot("1", want.slot)
		ctx, cancel := context.WithCancel(t.Context())
		err := (&source{
			installation: in,
			host:         s.Host,
			log:          slog.New(slog.DiscardHandler),
		}).run(ctx, promotedGateway{failedOver: want.failedOver, done: cancel})

		cancel()
		runs, _ := os.ReadFile(log)
		_, removed := os.Stat(s.Path(settingsFile))
		if string(runs) != strings.Repeat("db\npoweroff\n", want.shutdowns) || want.failedOver != (removed == nil) {
			t.Errorf("boot %d ended with %v; the programs have logged %q; the settings: %v; want %+v", boot, err, runs, removed, want)
		}
	}
}
