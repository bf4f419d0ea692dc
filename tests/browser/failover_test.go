package browser

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/tests/harness"
)

// The standby site's pages show each way in which a group can lack protection. Then the source site
// is lost, and its groups are failed over with one form.
//
//weir:full-only
func TestFailover(t *testing.T) {
	need(t, "qemu-io")
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()

	dir := t.TempDir()
	certs := filepath.Join(dir, "certs")
	if _, err := harness.Run(ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw"); err != nil {
		t.Fatal(err)
	}

	p1 := start(t, ctx, "p1", "provider", "--listen", "127.0.0.1:0", "--certs", filepath.Join(certs, "p1"), "--admin", "127.0.0.1:0", "--bootstrap")
	args := []string{"gateway", "--providers", p1.Addresses.Provider, "--certs", filepath.Join(certs, "gw"), "--nbd", "127.0.0.1:0",
		"--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0"}
	for group, volume := range map[string]string{"mail": "spool", "shop": "web", "wiki": "pages", "erp": "ledger"} {
		args = append(args, "--volume", group+"/"+volume+":16M", "--disk", volume+":raw:"+filepath.Join(dir, volume+".img"))
	}

	gw := start(t, ctx, "gw", args...)
	if _, err := harness.Run(ctx, weirBinary, "wait", "--all", "--data", gw.Data); err != nil {
		t.Fatal(err)
	}

	advice := newConsoles(t, ctx, map[string]*harness.Daemon{"p1": p1, "gw": gw})
	advice.Template("weir disk add pages raw /path/to/pages.img")
	advice.Omit("weir disk add *", "the scenario needs a group that lacks a disk")
	advice.Omit("weir group standby none *", "the scenario needs a group that lacks a disk")
	advice.Omit("weir failover gw --dry-run", "like the failover, it fails while a group lacks a disk")
	advice.Omit("weir group limit unlimited *", "the scenario needs a group that lags")
	advice.Omit("weir failover gw/wiki --disk *", "it writes outside the test's directory")
	advice.Omit("weir failover gw* --serve", "this standby site has no gateway")
	advice.Omit("weir failover gw", "a form releases the disks instead")
	advice.Omit("weir migrate close *", "the scenario needs a group that nothing protects")
	advice.Omit("weir migrate cutover gw/erp", "the scenario needs a group that nothing protects")
	advice.Omit("weir group takeover *", "the gateway never returns")

	facts := map[string]any{
		"base":    "http://" + p1.Addresses.Admin,
		"setup":   setupURL(t, p1),
		"weir":    weirBinary,
		"dir":     dir,
		"gateway": map[string]any{"pid": gw.PID(), "data": gw.Data, "nbd": gw.Addresses.NBD},
	}
	playAdvised(t, ctx, "failover", facts, advice, nil)
}
