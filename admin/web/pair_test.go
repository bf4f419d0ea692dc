package web

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestPairPage(t *testing.T) {
	members := []api.PairMember{{
		Name:   "gw1",
		Role:   api.PairPrimary,
		Online: true,
	}, {
		Name:   "<gw2>",
		Role:   api.PairSecondary,
		Online: true,
	}}

	behind := api.Health{
		State:  api.HealthDegraded,
		Rule:   api.RuleNotPaired,
		Reason: "the secondary is catching up",
		Action: api.Step("see", "weir pair status"),
	}

	for _, c := range []struct {
		pair         *api.Pair
		want, absent []string
	}{
		{nil, []string{"single gateway", "/pair/init"}, []string{"/pair/switch", "/pair/remove", "/pair/force"}},
		{&api.Pair{State: api.PairPaired, Role: api.PairPrimary, Takeover: true, Members: members},
			[]string{"Takeover is possible", "&lt;gw2&gt;", "in sync", "/pair/switch", "/pair/verify", "/pair/remove"}, []string{"/pair/init", "/pair/force"}},
		{&api.Pair{
			State:    api.PairResyncing,
			Role:     api.PairSecondary,
			Members:  members,
			Resync:   &api.Progress{Done: 1, Total: 4},
			Problems: []api.Health{behind},
		},
			[]string{"Takeover is not possible", "catching up, 25 %", "runbooks/pair.md", "/pair/force"}, []string{"/pair/switch", "/pair/remove"}},
		{&api.Pair{
			State:   api.PairAlone,
			Role:    api.PairPrimary,
			Members: members,
		}, []string{"Replace a lost secondary", "/pair/init"}, []string{"/pair/force"}},
		{&api.Pair{
			State:   api.PairDisconnected,
			Role:    api.PairPrimary,
			Members: members,
		}, []string{"/pair/force"}, []string{"/pair/init", "/pair/switch"}},
	} {
		site := newSite(t, &fake{status: api.Status{Role: api.RoleGateway, Pair: c.pair}})
		page := get(t, site, pairPath).Body.String()
		for _, text := range append(c.want, c.absent...) {
			if strings.Contains(page, text) != slices.Contains(c.want, text) {
				t.Errorf("%+v: the page has %q: %v", c.pair, text, strings.Contains(page, text))
			}
		}
		secondary := c.pair != nil && c.pair.Role == api.PairSecondary
		if code := get(t, site, "/volumes").Code; (code == http.StatusSeeOther) != secondary {
			t.Errorf("%+v: the page of the volumes has status %d", c.pair, code)
		}
	}
}
