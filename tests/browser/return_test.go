package browser

import (
	"context"
	"testing"

	"github.com/weirstor/weir/tests/harness"
)

// Volumes leave their gateway by a cutover and by a failover, and return. The test runs every
// command that the pages offer on the way.
//
//weir:extra
func TestVolumesLeaveAndReturn(t *testing.T) {
	need(t, "qemu-io")
	ctx, cancel := context.WithTimeout(t.Context(), scenarioTimeout)
	defer cancel()

	s := startTwoSites(t, ctx, "web", "mail", "db")
	s.weir("cluster", "site", "standby", "gw2", "--node", "p1", "--data", s.p1.Data)

	advice := newConsoles(t, ctx, map[string]*harness.Daemon{"p1": s.p1, "gw1": s.gw1, "gw2": s.gw2})
	advice.servesFailovers()
	advice.Omit("weir failover gw1* --serve", "a button serves the volumes instead; TestTwoSites runs it")
	advice.Alternative("weir migrate cutover gw1/*", "a button also serves volumes, and a cutover can be undone instead")
	advice.Omit("weir migrate finish gw1", "it excludes the failback; TestSiteMovesForGood runs it")
	advice.Alternative("weir group takeover *", "it undoes a cutover")
	advice.Alternative("weir failback gw1", "a button authorizes the failback")
	advice.Omit("weir failover gw1", "it releases the disks without serving them; TestTwoSites runs it")
	advice.Template("weir disk add db raw /path/to/db.img")
	advice.Omit("weir disk add db *", "the scenario does without the disk; TestTwoSites adds one")

	playAdvised(t, ctx, "return", s.facts(), advice, s.actions("db", "web"))
}
