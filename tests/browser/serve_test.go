package browser

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// One group of a lost gateway is served with the button of the failover page, and another by a plan
// that the console has drafted. The page is reloaded during the failover.
//
//weir:full-only
func TestServeVolumes(t *testing.T) {
	need(t, "qemu-io")
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()

	dir := t.TempDir()
	weir := func(args ...string) {
		t.Helper()
		if _, err := harness.Run(ctx, append([]string{weirBinary}, args...)...); err != nil {
			t.Fatal(err)
		}
	}

	certs := filepath.Join(dir, "certs")
	weir("cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw1,gw2")
	p1 := start(t, ctx, "p1", "provider", "--listen", "127.0.0.1:0", "--certs", filepath.Join(certs, "p1"), "--admin", "127.0.0.1:0", "--bootstrap")
	gateway := func(name string, flags ...string) *harness.Daemon {
		return start(t, ctx, name, append([]string{"gateway", "--providers", p1.Addresses.Provider, "--certs", filepath.Join(certs, name),
			"--nbd", "off", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0"}, flags...)...)
	}

	standby := gateway("gw2")
	home := gateway("gw1", "--volume", "esx/datastore:16M", "--disk", "datastore:raw:"+filepath.Join(dir, "datastore.img"),
		"--volume", "files/share:16M", "--disk", "share:raw:"+filepath.Join(dir, "share.img"))
	weir("wait", "--all", "--data", home.Data)
	weir("cluster", "site", "standby", "gw2", "--node", "p1", "--data", p1.Data)

	advice := newConsoles(t, ctx, map[string]*harness.Daemon{"p1": p1, "gw1": home, "gw2": standby})
	advice.servesFailovers()
	advice.Omit("weir failover --plan site", "a button runs the plan instead")
	advice.Omit("weir failover gw1 --serve", "a button serves the volumes instead")
	advice.Omit("weir failover gw1", "it releases the disks without serving them")
	advice.Omit("weir volume access set * --host ADDRESS", "the scenario attaches no other computer")
	advice.Template("weir volume access set datastore --host ADDRESS")
	advice.Template("weir volume access set share --host ADDRESS")

	facts := map[string]any{
		"base":  "http://" + p1.Addresses.Admin,
		"setup": setupURL(t, p1),
		"home":  home.PID(),
	}
	playAdvised(t, ctx, "serve", facts, advice, nil)
}

// The consoles have all that is needed after the home site is lost with its CHAP secret, and after
// the serving gateway is lost too.
//
//weir:full-only
func TestEmergency(t *testing.T) {
	need(t, "qemu-io")
	ctx, cancel := context.WithTimeout(t.Context(), scenarioTimeout)
	defer cancel()

	weir := func(args ...string) {
		t.Helper()
		if _, err := harness.Run(ctx, append([]string{weirBinary}, args...)...); err != nil {
			t.Fatal(err)
		}
	}

	certs := filepath.Join(t.TempDir(), "certs")
	weir("cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw1,gw2")
	p1 := start(t, ctx, "p1", "provider", "--listen", "127.0.0.1:0", "--certs", filepath.Join(certs, "p1"), "--admin", "127.0.0.1:0", "--bootstrap")
	gateway := func(name string) *harness.Daemon {
		return start(t, ctx, name, "gateway", "--providers", p1.Addresses.Provider, "--certs", filepath.Join(certs, name),
			"--nbd", "off", "--iscsi", "127.0.0.1:0", "--admin", testenv.Address(t))
	}

	home, standby := gateway("gw1"), gateway("gw2")
	for _, in := range []api.VolumeCreate{{
		Name:   "db",
		Size:   8 << 20,
		Access: &api.VolumeAccess{CHAP: true},
	}, {Name: "files", Size: 8 << 20}} {
		if _, err := client.Do(ctx, home.Client, calls.CreateVolume, calls.With[api.VolumeCreate]{Body: in}); err != nil {
			t.Fatal(err)
		}
	}

	files, err := client.Do(ctx, home.Client, calls.GetVolume, calls.OfVolume{Volume: "files"})
	if err != nil {
		t.Fatal(err)
	}

	weir("wait", "files", "--data", home.Data)
	if _, err := harness.Run(ctx, "qemu-io", "-f", "raw", "-c", "write -P 7 0 1M", files.Attach.ISCSI); err != nil {
		t.Fatal(err)
	}

	weir("snapshot", "create", "db@first", "--data", home.Data)
	weir("cluster", "site", "standby", "gw2", "--node", "p1", "--data", p1.Data)

	facts := map[string]any{
		"base":         "http://" + p1.Addresses.Admin,
		"setup":        setupURL(t, p1),
		"homeSetup":    setupURL(t, home),
		"standbySetup": setupURL(t, standby),
	}

	playWith(t, ctx, "emergency", facts, map[string]func(){
		"lose the home": func() { kill(t, home) },
		"lose the serving gateway, and start the home": func() {
			weir("wait", "db", "--data", standby.Data)
			kill(t, standby)
			restarted, err := home.Restart(ctx)
			if err != nil {
				t.Fatal(err)
			}
			home = restarted
			t.Cleanup(func() { kill(t, restarted) })
		},
		"wait for the volumes at home": func() {
			testenv.Eventually(t, "the group replicates from its home", func() error {
				g, err := client.Do(ctx, home.Client, calls.GetGroup, calls.OfGroup{Group: "main"})
				if err == nil && (g.Replication != "on" || g.Failback != "") {
					return fmt.Errorf("replication %s, failback %s", g.Replication, g.Failback)
				}
				return err
			})
		},
	})
}
