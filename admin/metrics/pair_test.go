package metrics

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestPairMetrics(t *testing.T) {
	pair := &api.Pair{
		State:       api.PairResyncing,
		Role:        api.PairPrimary,
		Generation:  7,
		Witness:     api.WitnessReachable,
		CopiedBytes: 5,
		Resync:      &api.Progress{Done: 10, Total: 40},
		Problems:    []api.Health{{Rule: api.RuleNotPaired}},
		Members:     []api.PairMember{{Name: "gw1"}, {Name: "gw2", Link: "10.0.0.2:8482", Space: &api.Space{FreeBytes: 9}}},
	}

	text := string(exposed(t, api.Status{Role: api.RoleGateway, Pair: pair}))
	for _, want := range []string{`state{state="resyncing"} 1`, `state{state="paired"} 0`, "primary 1", "takeover_possible 0", "witness_reachable 1",
		"generation 7", "resync_left_bytes 30", "copied_bytes_total 5", `problem{rule="not_paired"} 1`, `problem{rule="pair_differs"} 0`,
		`disk_free_bytes{link="10.0.0.2:8482",member="gw2"} 9`} {
		if !strings.Contains(text, "\nweir_pair_"+want+"\n") {
			t.Errorf("weir_pair_%s is missing", want)
		}
	}

	pair.State = api.PairSingle
	if strings.Contains(string(exposed(t, api.Status{Role: api.RoleGateway, Pair: pair})), "weir_pair_") {
		t.Error("a single gateway has metrics of a pair")
	}
}
