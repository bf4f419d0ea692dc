package web

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// wantPages checks that each page has its texts, and that none has one of the forbidden texts.
func wantPages(t *testing.T, st api.Status, pages map[string][]string, forbidden ...string) {
	t.Helper()
	site := newSite(t, &fake{status: st})
	for path, texts := range pages {
		w := get(t, site, path)
		if w.Code != http.StatusOK {
			t.Errorf("%s: %d: %s", path, w.Code, w.Body)
		}

		for _, s := range texts {
			if !strings.Contains(w.Body.String(), s) {
				t.Errorf("%s lacks %q", path, s)
			}
		}

		for _, s := range forbidden {
			if strings.Contains(w.Body.String(), s) {
				t.Errorf("%s says %q", path, s)
			}
		}
	}
}

func TestPagesInAnOutage(t *testing.T) {
	st := manyGroups(1)
	st.Disks, st.Outage = nil, &api.Outage{LastSeen: time.Now(), Reason: "connection refused", Points: 12}
	g := &st.Groups[0]
	g.CutOff, g.LagSeconds, g.Rates.Overflow, g.Error = true, 69, true, "rpc error"
	g.Recovery.StandbyUnknown, g.Recovery.Loss.Seconds = true, 69

	wantPages(t, st, map[string][]string{
		"/":                    {"No provider is reachable", "up to 1m9s", "<dd>unknown</dd>", "more than"},
		"/groups/g0":           {"12</strong> points when last seen"},
		"/volumes/vm0":         {"Not known: the provider cluster"},
		"/cluster":             {"Not known: the provider cluster"},
		"/groups/g0/migration": nil,
	}, "No point yet", "has no standby disk", "First add a standby", "Resync", "In sync", "rpc error", `<div class="health bad" role="alert">`)
}

func TestPagesOfAProvider(t *testing.T) {
	st := manyGroups(2)
	st.Role = api.RoleProvider
	for i := range st.Groups {
		st.Groups[i].Name, st.Volumes[i].Group, st.Volumes[i].GroupID = "main", "main", st.Groups[i].ID
	}

	slow, dead := &st.Groups[0], &st.Groups[1]
	slow.Gateway, slow.LagSeconds = &api.GatewayContact{Name: "slow", State: api.GatewayHeard}, 42

	dead.Gateway = &api.GatewayContact{
		Name:            "dead",
		State:           api.GatewaySilent,
		Heard:           time.Now(),
		UnheardSeconds:  70,
		PointAgeSeconds: 75,
	}

	dead.LagUnknown, dead.Recovery.Loss = true, api.Loss{Known: true, Seconds: 600, AsOf: time.Now()}

	wantPages(t, st, map[string][]string{
		"/":                      {"42 s of lag at gateway slow", "Gateway dead has been unreachable for 1m10s", "up to 10m0s", "as of the last contact", "1 of 1"},
		"/volumes":               {"dead/main", `href="/volumes/v1"`},
		"/volumes/v0":            {"recovery points of slow/main"},
		"/groups":                {`href="/groups/g1"`},
		"/groups/g1/points/9990": {"dead/main/vm1@2023"},
		"/groups/g1":             {`href="/groups/g1/points/`},
	}, "In sync", "No host has used", "Create a volume", "Attach it", "0 B/s")
}

func TestStalledDiskIsNotInSync(t *testing.T) {
	if w := groupLabel(api.Group{Replication: "on", StalledDisks: 1}); w.Text != "1 standby disk is not being updated" {
		t.Errorf("%+v", w)
	}
}
