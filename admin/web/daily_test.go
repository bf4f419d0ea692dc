package web

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestSchedulesAndLocksAreShown(t *testing.T) {
	f := &fake{status: manyGroups(1)}
	site := newSite(t, f)
	expectPage(t, site, "/groups/g0", "nightly", "the hook failed", "daily at 02:00", "14d", "End schedule nightly", "Save schedule",
		"!marked as locked")
	expectPage(t, site, "/groups/g0/points/name-900", "!does not cover")

	f.change(func(st *api.Status) { st.Groups[0].Kept = &api.Kept{LockDays: 3} })
	expectPage(t, site, "/groups/g0", "marked as locked")
	expectPage(t, site, "/groups/g0/points/name-900", "the lock does not cover it")
}

func TestSitesAreShownAtANode(t *testing.T) {
	expectPage(t, newSite(t, withMachines(api.RoleProvider, 1)), "/cluster", "standby", "gw2", "Gateways in no site: gw1.", "Assign gateway")
	expectPage(t, newSite(t, withMachines(api.RoleGateway, 1)), "/cluster", "!Assign gateway")
}
