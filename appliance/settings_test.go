package appliance

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/provider/node"
)

// Settings that 0.1.0 accepted produce warnings and do not stop the start, with a new data
// directory or a used one.
func TestIneffectiveSettingsStopNoUpgrade(t *testing.T) {
	good := testConfig(t)
	good.Name = "office"
	bad := good

	file := filepath.Join(t.TempDir(), "weir.yaml")
	text := "listen: 0.0.0.0:0\nserve_nbd: 127.0.0.1:0\nreplicas: -1\nalerts: {rules: {capacity: {limit: 1.5}}}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := bad.ReadFile(file); err != nil {
		t.Fatal(err)
	}
	if told := node.Advertised(bad); told == "" || config.Wildcard(told) {
		t.Errorf("the node advertises %q", told)
	}

	all := []string{"line 1: listen", "line 2: serve_nbd has no effect", "line 3: replicas is -1", "line 4: alerts: the limit of capacity"}
	for i, step := range []struct {
		cfg  config.Config
		want []string
	}{{bad, all}, {good, nil}, {bad, all}} {
		s := start(t, api.RoleAll, step.cfg)
		if name := s.overview.Status().Node; name != "office" {
			t.Errorf("it is called %q", name)
		}

		var warnings []string
		for _, e := range s.proc.EventLog.Since(0) {
			if e.Kind == "settings.ineffective" && e.Level == "warning" {
				warnings = append(warnings, e.Text)
			}
		}

		stop(t, s)
		slices.Sort(warnings) // by line
		if !slices.EqualFunc(warnings, step.want, strings.Contains) {
			t.Errorf("start %d: warnings %q, want %q", i+1, warnings, step.want)
		}
	}
}
