package system

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

//go:embed testdata/inside.sh
var insideScript string

// exposureMax is the worst `systemd-analyze security` score allowed for a role. An unprotected
// service scores 10.
var exposureMax = map[string]float64{
	"weir-up":       2.2,
	"weir-provider": 2.2,
	"weir-gateway":  2.8,
} // a gateway may move a service address

const insideUnit = `[Unit]
Description=What is in force in the appliance
[Service]
Type=idle
ExecStart=/bin/sh /etc/inside.sh
StandardOutput=tty
TTYPath=/dev/ttyS1
`

// withExtra returns a raw copy of the image with files overlaid on the root file system.
func withExtra(t *testing.T, ctx context.Context, image string, files map[string]string) string {
	t.Helper()
	raw := filepath.Join(t.TempDir(), "image.raw")
	run(t, ctx, "cp", "--sparse=always", filepath.Join(filepath.Dir(image), "weir.raw"), raw)

	dir := filepath.Join(t.TempDir(), "extra")
	for path, text := range files {
		path = filepath.Join(dir, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}

	t.Setenv("MTOOLS_SKIP_CHECK", "1")
	run(t, ctx, "mcopy", "-s", "-i", raw+"@@1M", dir, "::")
	return raw
}

// TestApplianceInside sets up an appliance through its serial console and inspects it from the
// inside. Its units, settings and limits must be in effect, and a hung service must be restarted.
//
//weir:full-only
func TestApplianceInside(t *testing.T) {
	image := applianceImage(t)
	ctx := testContext(t, 40*time.Minute)
	raw := withExtra(t, ctx, image, map[string]string{
		"etc/inside.sh":                                    insideScript,
		"etc/systemd/system/inside.service":                insideUnit,
		"etc/systemd/system/multi-user.target.d/test.conf": "[Unit]\nWants=inside.service\n",
	})

	m := newMachine(t, raw, nil)
	m.boot(t, ctx)
	m.says(t, ctx, 0, `not set up yet.*\r?\n[^$]*weir> `)
	m.types(t, ctx, "s", `\[yes/no\] |yes`, "Name of this machine: |typed", "empty for DHCP: |")
	m.says(t, ctx, 0, "set up as up")
	m.says(t, ctx, 0, "is ready, data in")

	var out string
	waits(t, ctx, "the script inside the appliance has ended", func() error {
		b, err := os.ReadFile(filepath.Join(m.dir, "second"))
		if out = strings.ReplaceAll(string(b), "\r", ""); !strings.Contains(out, "inside has ended") {
			return fmt.Errorf("%v; it printed:\n%s", err, out)
		}
		return nil
	})

	t.Log(out)
	values := map[string]string{}
	for line := range strings.Lines(out) {
		if name, value, found := strings.Cut(strings.TrimSpace(line), "="); found {
			values[name] = value
		}
	}

	for name, want := range map[string]string{"process.NoNewPrivs": "1", "process.Seccomp": "2", "process.CapBnd": "0000000000000000", "watchdog.unit": "1min",
		"watchdog.machine": "1min", "watchdog.restarted": "yes", "journal.volatile": "yes", "journal.max": "64M", "time": "active", "names": "active",
		"power": "active", "failed": "", "outside": ""} {
		if got, found := values[name]; !found || got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}

	if id := values["disk.mounted"]; id == "" || values["disk.remembered"] != id {
		t.Errorf("the data disk is %q, and %q is remembered on the system disk", id, values["disk.remembered"])
	}
	if uid := values["process.Uid"]; uid != "995" {
		t.Errorf("the role runs as user %s, but the files on the data disks of all releases belong to 995", uid)
	}

	for name, want := range values {
		if s, found := strings.CutPrefix(name, "wanted."); found && values["sysctl."+s] != want {
			t.Errorf("%s is %q, want %q", s, values["sysctl."+s], want)
		}
		if s, found := strings.CutPrefix(name, "security."); found {
			if score, err := strconv.ParseFloat(want, 64); err != nil || score > exposureMax[s] {
				t.Errorf("exposure of %s is %q, want at most %v", s, want, exposureMax[s])
			}
		}
	}
}
