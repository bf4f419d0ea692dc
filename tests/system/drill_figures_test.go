package system

import (
	"flag"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

var recoveryFigures = flag.String("recovery-figures", "", "run TestRecoveryFigures with `small` or large disks, which logs the times of drills and failovers")

// TestRecoveryFigures logs Weir's own share of a drill and of a failover to an earlier point, and
// what the drill reads.
//
//weir:full-only
func TestRecoveryFigures(t *testing.T) {
	disk, ok := map[string]struct{ size, data int64 }{"small": {1 << 20, 0}, "large": {1 << 40, 512 << 20}}[*recoveryFigures]
	if !ok {
		t.Skip("needs the flag -recovery-figures=small or -recovery-figures=large")
	}
	if !inShopNetwork(t) {
		return
	}

	a := startShopApplication(t, testContext(t, time.Hour), disk.size, disk.data)
	logShare := func(r api.Run) {
		outsideBoots := r.Duration()
		for _, m := range r.Machines {
			outsideBoots -= m.Ended.Sub(m.Started)
		}
		t.Logf("the %s took %.2f s, and the plain boots %.2f s: Weir's share is %.2f s; no machine was booting for %.2f s", r.Kind,
			r.Duration().Seconds(), (a.dbBoot + a.webBoot).Seconds(), (r.Duration() - a.dbBoot - a.webBoot).Seconds(), outsideBoots.Seconds())
	}

	before := a.nodeReadBytes(t)
	r := a.execute(t, api.ResultPassed, "drill", "shop")
	logShare(r)
	t.Logf("the node read %d MiB, and the guests %d MiB", (a.nodeReadBytes(t)-before)>>20, (r.Machines[0].BytesRead+r.Machines[1].BytesRead)>>20)

	a.loseSource(t)
	logShare(a.execute(t, api.ResultPassed, "failover", "--plan", "shop", "--at", time.Now().Format(time.RFC3339), "--force", "--dir", a.dir))
}
