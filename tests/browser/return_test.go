package browser

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// Volumes leave their gateway by a cutover and by a failover, and return. The test runs every
// command that the pages offer on the way.
//
//weir:extra
func TestVolumesLeaveAndReturn(t *testing.T) {
	need(t, "qemu-io")
	ctx, cancel := context.WithTimeout(t.Context(), scenarioTimeout)
	defer cancel()

	weir := func(args ...string) {
		t.Helper()
		if _, err := harness.Run(ctx, append([]string{weirBinary}, args...)...); err != nil {
			t.Fatal(err)
		}
	}

	certs, standby := filepath.Join(t.TempDir(), "certs"), t.TempDir()
	weir("cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw1,gw2")
	p1 := start(t, ctx, "p1", "provider", "--listen", "127.0.0.1:0", "--certs", filepath.Join(certs, "p1"),
		"--admin", "127.0.0.1:0", "--bootstrap", "--disk-places", standby)
	gateway := func(name string) *harness.Daemon {
		return start(t, ctx, name, "gateway", "--providers", p1.Addresses.Provider, "--certs", filepath.Join(certs, name),
			"--nbd", testenv.Address(t), "--iscsi", testenv.Address(t), "--admin", testenv.Address(t))
	}

	gw1, gw2 := gateway("gw1"), gateway("gw2")
	weir("cluster", "site", "standby", "gw2", "--node", "p1", "--data", p1.Data)
	for _, volume := range []string{"web", "mail", "db"} {
		weir("volume", "create", volume, "4M", "--protect", "--nbd", "--host", "127.0.0.1", "--data", gw1.Data)
	}

	advice := newConsoles(t, ctx, map[string]*harness.Daemon{"p1": p1, "gw1": gw1, "gw2": gw2})
	advice.servesFailovers()
	advice.Alternative("weir failover gw1* --serve", "a button also serves volumes, and a cutover can be undone instead")
	advice.Alternative("weir group takeover *", "it undoes a cutover")
	advice.Alternative("weir failback gw1", "a button authorizes the failback")
	advice.Omit("weir failover gw1", "it releases the disks without serving them; TestTwoSites runs it")
	advice.Template("weir disk add db raw /path/to/db.img")
	advice.Omit("weir disk add db *", "the scenario does without the disk; TestTwoSites adds one")

	facts := map[string]any{
		"base":      "http://" + p1.Addresses.Admin,
		"setup":     setupURL(t, p1),
		"homeSetup": setupURL(t, gw1),
		"home":      gw1.Addresses.NBD,
		"standby":   gw2.Addresses.NBD,
	}

	playAdvised(t, ctx, "return", facts, advice, map[string]func(){
		"lose the home": func() {
			weir("wait", "db", "--data", gw1.Data)
			weir("wait", "web", "--data", gw1.Data)
			kill(t, gw1)
		},
		"start the home": func() {
			restarted, err := gw1.Restart(ctx)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { kill(t, restarted) })
		},
	})
}
