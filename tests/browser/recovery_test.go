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

// The Recovery page shows a plan's readiness, runs a drill with live progress, shows its report,
// and fails the plan over.
//
//weir:full-only
func TestRecoveryPage(t *testing.T) {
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

	certs, up := filepath.Join(dir, "certs"), filepath.Join(dir, "up")
	weir("cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw")
	config := fmt.Sprintf("hypervisors: {kvm1: {libvirt: %q}}\ncheck_hooks: {probe: %s}\n", libvirt.URI, write("probe", "#!/bin/sh\ntest -e "+up+"\n"))
	p1 := start(t, ctx, "p1", "provider", "--config", write("p1.yaml", config), "--listen", "127.0.0.1:0", "--certs", filepath.Join(certs, "p1"),
		"--admin", "127.0.0.1:0", "--bootstrap", "--serve-nbd", "127.0.0.1:0")
	gw := start(t, ctx, "gw", "gateway", "--providers", p1.Addresses.Provider, "--certs", filepath.Join(certs, "gw"), "--nbd", "127.0.0.1:0", "--iscsi", "off",
		"--admin", "127.0.0.1:0", "--volume", "db/db:16M", "--volume", "wiki/pages:16M", "--disk", "db:raw:"+filepath.Join(dir, "db.img"))
	weir("group", "machine", "db", "--from", write("db.yaml", "cpus: 1\nmemory: 64M\nfirmware: bios\ndisks: [{volume: db, bus: virtio}]\n"), "--data", gw.Data)
	weir("snapshot", "create", "db@first", "--data", gw.Data)
	weir("wait", "--all", "--data", gw.Data)

	play(t, ctx, "recovery", map[string]any{
		"base":  "http://" + p1.Addresses.Admin,
		"setup": setupURL(t, p1),
		"weir":  weirBinary,
		"dir":   dir,
		"node":  p1.Data,
		"up":    up,
	})

	if state := libvirt.Virsh(t, "domstate", "gw-db"); state != "running" {
		t.Errorf("after the failover the machine is %s", state)
	}
}
