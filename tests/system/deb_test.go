package system

import (
	"context"
	_ "embed"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

//go:embed testdata/deb.sh
var debScript string

// TestDebianPackage installs, upgrades, downgrades, removes, reinstalls and purges the package in a
// copy of this machine. Settings and data are kept as long as they should be, and each version
// opens the previous version's data.
//
//weir:full-only
func TestDebianPackage(t *testing.T) {
	testenv.Need(t, "dpkg-deb", "unshare", "setpriv", "qemu-io")
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 4*time.Minute)
	installs(t, ctx)
}

// TestDebianPackageAlone does the same in a minimal Debian with only the package's dependencies and
// the tools that the test needs.
//
//weir:full-only
func TestDebianPackageAlone(t *testing.T) {
	if !*vm {
		t.Skip("downloads a Debian; run by make test-vm")
	}
	testenv.Need(t, "dpkg-deb", "unshare", "mmdebstrap")
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 20*time.Minute)
	debian := filepath.Join(t.TempDir(), "debian.tar")
	run(t, ctx, "mmdebstrap", "--quiet", "--variant=minbase", "--include=systemd,qemu-utils", "--aptopt=APT::Install-Recommends \"false\"",
		"bookworm", debian)
	installs(t, ctx, debian)
}

// installs builds two versions and runs the script with them.
func installs(t *testing.T, ctx context.Context, debian ...string) {
	t.Helper()
	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	t.Setenv("COMPRESSION", "none")
	for _, version := range []string{"0.1.0", "0.1.1"} {
		run(t, ctx, filepath.Join(root, "appliance/package/build.sh"), weirBinary, dir, version)
	}

	args := append([]string{"unshare", "--mount", "--propagation", "private", "sh", "-c", debScript, "deb.sh", t.TempDir(),
		filepath.Join(dir, "weir_0.1.0_amd64.deb"), filepath.Join(dir, "weir_0.1.1_amd64.deb")}, debian...)
	out := run(t, ctx, args...)
	if !strings.Contains(out, "all is well") {
		t.Errorf("it ended early:\n%s", out)
	}
}
