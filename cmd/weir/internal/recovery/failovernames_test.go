package recovery

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestNamesOfAFailover(t *testing.T) {
	gw1, gw2 := &api.GatewayContact{Name: "gw1"}, &api.GatewayContact{Name: "gw2"}
	st := api.Status{
		Role: api.RoleProvider,
		Groups: []api.Group{
			{ID: "id1", Name: "main", Gateway: gw1, Volumes: []string{"ds", "data", "shop"}},
			{ID: "id2", Name: "main", Gateway: gw2, Volumes: []string{"data", "db"}},
			{ID: "id3", Name: "db", Machine: "db", RoundSeconds: 30, Gateway: gw1, Volumes: []string{"db-vda"}},
		},
		Plans: []api.PlanSummary{{Name: "shop"}, {Name: "site", Groups: []api.PlanGroup{{ID: "id1"}, {ID: "id3"}}}},
	}

	for args, want := range map[string]string{
		"site":          "plan site,",
		"ds@14:00":      "[id1@14:00], [all volumes of group gw1/main",
		"gw2/main/data": "[id2]",
		"gw1 unknown":   "[gw1 unknown], []",
		"db":            `[db], ["db" is taken as the name of a gateway or machine; write gw2/main/db`,
		"data":          "ambiguous",
		"main":          "ambiguous",
		"shop":          "ambiguous",
		"site ds":       "name nothing else",
	} {
		names, err := resolveNames(st, strings.Fields(args), false)
		if got := fmt.Sprintf("plan %s, %v, %v, %v", names.plan, names.args, names.notes, err); !strings.Contains(got, want) {
			t.Errorf("%s: %s; want %s", args, got, want)
		}
	}

	if got := planCommands(st.Plans, st.Groups[1:]); !slices.Equal(got, []string{"weir failover --plan site --machine db"}) {
		t.Errorf("the plan's command is %q", got)
	}
}

func TestServingAGatewayNamesWhatItLeavesOut(t *testing.T) {
	home, standby := &api.GatewayContact{Name: "gw1"}, &api.GatewayContact{Name: "gw2", Home: "gw1/web"}
	st := api.Status{
		Role: api.RoleProvider,
		Groups: []api.Group{
			{ID: "id1", Name: "main", Gateway: home, Volumes: []string{"ds"}, Elsewhere: &api.Elsewhere{From: "gw1/main"}},
			{ID: "id2", Name: "web", Gateway: standby, Volumes: []string{"www"}},
		},
	}

	for args, want := range map[string]bool{"gw1": true, "gw1 ds": false, "gw1 gw1/main": false, "www": false} {
		names, err := resolveNames(st, strings.Fields(args), true)
		notes := strings.Join(names.notes, "\n")
		named := strings.Contains(notes, "leaves out ds") && strings.Contains(notes, "weir migrate cutover gw1/main")
		if err != nil || named != want {
			t.Errorf("%s: %q, %v", args, notes, err)
		}
	}
}
