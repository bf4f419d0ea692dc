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

// promotedGateway reports a failover until the agent has reported its hook's success, and then
// calls done.
type promotedGateway struct {
	protect.Target
	failedOver bool
	done       func()
}

func (g promotedGateway) Report(ctx context.Context, _ string, in api.ProtectorReport) (api.ProtectorOrders, error) {
	if strings.HasSuffix(in.Error, errFailedOver.Error()) {
		g.done()
	}
	return api.ProtectorOrders{
		Version:    "1",
		Stop:       api.ProtectionPromoted,
		FailedOver: g.failedOver,
	}, backoff.Sleep(ctx, 10*time.Millisecond)
}

func TestFailedOverServerRunsItsHook(t *testing.T) {
	s := newFakeServer(t)
	in := installation{Settings: Settings{Machine: "db"}}
	s.must(in.save(s.Host))
	s.put("/", failedOverHook, `#!/bin/sh
echo "$WEIR_MACHINE" >>"$0.log"; [ "$(wc -l <"$0.log")" -gt 1 ]`) // it fails at first

	for boot, want := range []struct {
		failedOver bool
		runs       int
	}{{true, 2}, {true, 3}, {false, 3}} {
		ctx, cancel := context.WithCancel(t.Context())
		err := (&source{
			installation: in,
			host:         s.Host,
			log:          slog.New(slog.DiscardHandler),
		}).run(ctx, promotedGateway{failedOver: want.failedOver, done: cancel})

		cancel()
		runs, _ := os.ReadFile(s.Path(failedOverHook + ".log"))
		_, removed := os.Stat(s.Path(settingsFile))
		if string(runs) != strings.Repeat("db\n", want.runs) || want.failedOver != (removed == nil) {
			t.Errorf("boot %d ended with %v; the hook has logged %q; the settings: %v; want %+v", boot, err, runs, removed, want)
		}
	}
}
