package browser

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/harness"
)

// The overview of a provider node leads from a new installation to a passed drill.
//
//weir:full-only
func TestOverviewPage(t *testing.T) {
	need(t)
	libvirt := virttest.Start(t)
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()

	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
		return path
	}

	weir := func(args ...string) {
		if _, err := harness.Run(ctx, append([]string{weirBinary}, args...)...); err != nil {
			t.Fatal(err)
		}
	}

	certs := filepath.Join(dir, "certs")
	weir("cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw")
	config := fmt.Sprintf("hypervisors: {kvm1: {libvirt: %q}}\ncheck_hooks: {probe: %s}\n", libvirt.URI, write("probe", "#!/bin/sh\n"))
	p1 := start(t, ctx, "p1", "provider", "--config", write("p1.yaml", config), "--listen", "127.0.0.1:0", "--certs", filepath.Join(certs, "p1"),
		"--admin", "127.0.0.1:0", "--bootstrap", "--serve-nbd", "127.0.0.1:0")
	machines := []string{"db", "mail", "web", "wiki"}
	args := []string{"gateway", "--providers", p1.Addresses.Provider, "--certs", filepath.Join(certs, "gw"), "--nbd", "127.0.0.1:0", "--iscsi", "off",
		"--admin", "127.0.0.1:0"}
	for _, m := range machines {
		args = append(args, "--volume", m+"/"+m+":16M", "--disk", m+":raw:"+filepath.Join(dir, m+".img"))
	}

	gw := start(t, ctx, "gw", args...)
	for _, m := range machines {
		definition := write(m+".yaml", "cpus: 1\nmemory: 64M\nfirmware: bios\ndisks: [{volume: "+m+", bus: virtio}]\n")
		weir("group", "machine", m, "--from", definition, "--data", gw.Data)
		weir("snapshot", "create", m+"@first", "--data", gw.Data)
	}

	weir("wait", "--all", "--data", gw.Data)
	plan := write("shop.yaml", "name: shop\nsteps:\n- {group: gw/db, check: hook probe}\n- {group: gw/mail, check: hook probe}\n- {group: gw/web, check: hook probe}\n")
	play(t, ctx, "overview", map[string]any{
		"base":  "http://" + p1.Addresses.Admin,
		"setup": setupURL(t, p1),
		"weir":  weirBinary,
		"node":  p1.Data,
		"plan":  plan,
	})
}
