package system

import (
	"context"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// At the standby site, one group loses its only volume, one is created, and one gets a migration. The
// migration holds the failback up while all volumes still accept writes. After it, the empty group
// returns with the other one, and the new volume is named as staying behind.
//
//weir:extra
func TestFailbackChecksAllGroupsBeforeItsDowntime(t *testing.T) {
	ctx := testContext(t, 5*time.Minute)
	s := startSite(t, ctx)
	standby := s.startGateway(t, ctx, "gw2")
	for _, name := range []string{"db", "old"} {
		weir(t, ctx, s.gateway, "group", "create", name)
		weir(t, ctx, s.gateway, "volume", "create", name, "8M", "--group", name)
		awaitSuccess(t, s.gateway, "disk", "add", name, "raw", filepath.Join(s.dir, name+".img"))
		weir(t, ctx, s.gateway, "wait", name)
	}
	awaitSuccess(t, s.provider, "failover", "gw1", "--serve", "--gateway", "gw2", "--force")

	awaitSuccess(t, standby, "volume", "delete", "old", "--yes")
	weir(t, ctx, standby, "group", "create", "new")
	weir(t, ctx, standby, "volume", "create", "reports", "8M", "--group", "new")
	weir(t, ctx, standby, "wait", "reports")
	awaitSuccess(t, standby, "disk", "add", "db", "raw", filepath.Join(s.dir, "moved.img"))
	awaitSuccess(t, standby, "migrate", "start", "gw1/db")

	const stays = "with volume reports stays at the standby site"
	wants(t, weir(t, ctx, s.provider, "failback", "gw1"), stays)

	// The command at home follows the failback to its end.
	var following sync.WaitGroup
	defer following.Wait()
	followCtx, stop := context.WithCancel(ctx)
	defer stop()
	following.Go(func() {
		t.Log(testenv.Poll(followCtx, func() error {
			_, err := harness.Run(followCtx, weirBinary, "failback", "gw1", "--yes", "--data", s.gateway.Data)
			return err
		}))
	})

	awaitFailbackRun(t, s.provider, "is held up before its downtime", func(run api.FailbackRun) bool {
		for _, m := range run.Machines {
			if strings.Contains(m.Error, "migration") {
				return run.Stage == api.StageCopying
			}
		}
		return false
	})

	weir(t, ctx, standby, "migrate", "abort", "gw1/db")
	awaitFailbackRun(t, s.provider, "is done", hasStage(api.StageDone))
	weir(t, ctx, s.gateway, "snapshot", "create", "db@home")
	if list := weir(t, ctx, s.gateway, "volume", "list"); strings.Contains(list, "old") {
		t.Errorf("the deleted volume has returned:\n%s", list)
	}
	wants(t, weir(t, ctx, s.provider, "failback", "gw1", "--status"), stays)
}
