package web

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestProtectedMachines(t *testing.T) {
	st := manyGroups(3)
	point := &api.Point{End: 7, Time: st.Now}
	st.Groups[0].Protection = &api.Protection{
		Machine:      "web",
		State:        api.ProtectionActive,
		Point:        point,
		PointAge:     12,
		StandbyState: api.StandbyDisksReady,
	}

	st.Groups[1].Protection = &api.Protection{
		Machine: "mail",
		State:   api.ProtectionFirstCopy,
		Round:   &api.RoundProgress{Done: 1 << 20, Total: 4 << 20},
	}

	st.Groups[2].Protection = &api.Protection{
		Machine: "db",
		State:   api.ProtectionOffline,
		Reason:  "no <answer>",
		Point:   point,
		Overdue: true,
	}

	st.Groups[1].Protection.Reason, st.Groups[1].Recovery.State = "the first copy is running", api.RecoveryFirstSync

	site := newSite(t, &fake{status: st})
	for path, inOrder := range map[string][]string{
		"/":          {"Not protected: offline", "no &lt;answer&gt;", "Not protected yet: first copy, 25 %", "none yet", "<span>Protected<", "12s old", "ready"},
		"/groups/g1": {"Machine mail", "1.0 MiB of 4.0 MiB", "weir protect stop mail"},
	} {
		page := get(t, site, path).Body.String()
		for _, want := range inOrder {
			var found bool
			if _, page, found = strings.Cut(page, want); !found {
				t.Errorf("page %s lacks %q, or has it too early", path, want)
				break
			}
		}
	}
}

// An enrolled server has no volumes until its agent connects, but must not count as an empty group.
func TestWaitingServerNeedsAttention(t *testing.T) {
	st := manyGroups(3)
	st.Groups[2].Volumes, st.Groups[2].Protection = nil, &api.Protection{Machine: "db", State: api.ProtectionWaiting}
	f := fleetOf(st, overviewRow(len(st.Groups)))
	if got := f.Rows[0].Word.Text; got != "Not protected: waiting" {
		t.Errorf("the first row says %q, want the waiting server", got)
	}
	if got := f.Counts[0]; got.Standing != api.NeedsPerson || got.Count != 1 {
		t.Errorf("the first count is %+v, want one group that needs attention", got)
	}
}

// A provider node shows the last drill of every group, on cards and in the table, also for 40
// healthy machines.
func TestLastDrill(t *testing.T) {
	for _, n := range []int{3, 40} {
		st := manyGroups(n)
		st.Role = api.RoleProvider
		for i := range st.Groups {
			st.Groups[i].Gateway = &api.GatewayContact{Name: "gw", State: api.GatewayHeard}
		}

		st.Plans = []api.PlanSummary{{
			Name: "shop",
			Groups: []api.PlanGroup{{
				ID:        "g0",
				LastDrill: "failed",
				Drilled:   st.Now,
			}, {ID: "g1"}},
		}}

		page := get(t, newSite(t, &fake{status: st}), "/").Body.String()
		for text, want := range map[string]int{
			`href="/recovery/shop" class="failed">failed<`: 1,
			`href="/recovery/shop">never<`:                 1,
			"in no plan":                                   n - 2,
		} {
			if got := strings.Count(page, text); got != want {
				t.Errorf("%d groups: the overview has %q %d times, want %d", n, text, got, want)
			}
		}
	}
}

// At a node, the lag of a machine's copy rises to the interval between its rounds.
func TestLagWithinRPOIsProtected(t *testing.T) {
	g := manyGroups(1).Groups[0]
	g.LagSeconds, g.Recovery.LagLimitSeconds = 25, 300

	for gateway, want := range map[string]string{
		api.GatewayHeard:   "Protected",
		api.GatewayStopped: "Lagging",
		api.GatewaySilent:  "Needs attention",
	} {
		g.Gateway = &api.GatewayContact{Name: "gw", State: gateway}
		st := api.Status{Groups: []api.Group{g}}
		if got := groupRowOf(st, st.Glances()[0]).Word.Text; got != want {
			t.Errorf("gateway %s: the state is %q, want %q", gateway, got, want)
		}
	}
}
