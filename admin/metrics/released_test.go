package metrics

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// Each metric of the newest release still has its name, its type and exactly its labels. The list
// is the first three columns of the table in its docs/metrics.md, which TestMetricsPage compares
// with the endpoint.
func TestReleasedMetrics(t *testing.T) {
	t.Parallel()
	lists, err := filepath.Glob("testdata/metrics-*.list")
	if err != nil || len(lists) == 0 {
		t.Fatalf("no list of released metrics: %v", err)
	}

	now := rows(t, exposed(t, everything()))
	for _, list := range lists {
		text, err := os.ReadFile(list)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSpace(line)
			if !slices.ContainsFunc(now, func(row string) bool { return strings.HasPrefix(row, line) }) {
				t.Errorf("%s: gone or changed: %s", list, line)
			}
		}
	}
}

// Queries can find groups and volumes by their plain names.
func TestReleasedLabelValues(t *testing.T) {
	t.Parallel()
	st := api.Status{Role: api.RoleProvider}
	for _, gateway := range []string{"gw1", "gw2"} {
		st.Groups = append(st.Groups, api.Group{ID: gateway, Name: "main", Gateway: &api.GatewayContact{Name: gateway}})
		st.Volumes = append(st.Volumes, api.Volume{Name: "web", GroupID: gateway})
	}

	text := string(exposed(t, st))
	for _, series := range []string{
		`weir_point_committed{group="gw1/main"}`,
		`weir_group_name_info{group="gw1/main",name="main"}`,
		`weir_volume_size_bytes{volume="gw2/main/web"}`,
		`weir_volume_name_info{name="web",volume="gw2/main/web"}`,
	} {
		if n := strings.Count(text, series); n != 1 {
			t.Errorf("%s occurs %d times, want once", series, n)
		}
	}
}
