package system

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// TestPointNamesFromCron uses snapshot names as date(1), sanoid and Windows generate them. Each
// must work in commands, over NBD and over iSCSI.
func TestPointNamesFromCron(t *testing.T) {
	testenv.Need(t, "nbdinfo", "iscsi-readcapacity16")

	ctx := testContext(t, 3*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "web:1M"))
	for name, inTarget := range map[string]string{
		"2026-12-23":                          "2026-12-23",
		"2026-12-23T19:41:00+01:00":           "2026-12-23::t19:41:00::-01:00",
		"autosnap_2026-12-23_19:41:00_hourly": "autosnap::.2026-12-23::.19:41:00::.hourly",
		"GMT-2026.12.23:A":                    "::g::m::t-2026.12.23:::a",
	} {
		weir(t, ctx, d, "snapshot", "create", "web@"+name)
		weir(t, ctx, d, "snapshot", "export", "web@"+name, filepath.Join(t.TempDir(), "web.img"))
		run(t, ctx, "nbdinfo", "--size", nbdURI(d, "web@"+name))
		run(t, ctx, "iscsi-readcapacity16", iscsiURI(d, "web:point:"+inTarget))
		if out := weir(t, ctx, d, "volume", "attach", "web@"+name); !strings.Contains(out, ":point:"+inTarget) {
			t.Errorf("%s is not attached as %s:\n%s", name, inTarget, out)
		}
	}

	for name, says := range map[string]string{
		"20261223": "only digits",
		"a::b":     "single colons",
		"-a":       "letter or digit",
		"a b":      "letter or digit",
	} {
		if _, err := d.Client.CreateSnapshot(ctx, "main", name); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v, want %q", name, err, says)
		}
	}
}
