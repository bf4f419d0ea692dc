package browser

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// A VM is protected, drilled, restored, failed over, failed back and retired in the browser. The
// scenario checks the content of its image.
//
//weir:full-only
func TestLifeOfAMachine(t *testing.T) {
	need(t, "qemu-img", "qemu-nbd")
	home, standby := virttest.Start(t), virttest.Start(t)
	ctx, cancel := context.WithTimeout(context.Background(), 2*scenarioTimeout)
	defer cancel()

	dir, disks := t.TempDir(), t.TempDir()
	write := func(dir, name string, content []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o700); err != nil {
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
	weir("cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw1,dr")

	config := fmt.Appendf(nil, "hypervisors: {kvm1: {libvirt: %q}}\ndisk_places: [%q]\ncheck_hooks: {probe: %q}\n", standby.URI, disks, write(dir, "probe", []byte("#!/bin/sh\n")))
	node := start(t, ctx, "p1", "provider", "--config", write(dir, "p1.yaml", config), "--listen", "127.0.0.1:0", "--certs", filepath.Join(certs, "p1"),
		"--admin", "127.0.0.1:0", "--bootstrap", "--replicas", "1", "--serve-nbd", testenv.Address(t))
	gateway := func(name string, libvirt *virttest.Daemon) *harness.Daemon {
		d := start(t, ctx, name, "gateway", "--providers", node.Addresses.Provider, "--certs", filepath.Join(certs, name),
			"--nbd", "127.0.0.1:0", "--iscsi", "off", "--admin", "127.0.0.1:0")
		// The host has no VM yet, so the gateway only learns where its libvirt is.
		weir("protect", "vm", "--all", "--once", "--libvirt", libvirt.URI, "--scratch", libvirt.Dir+":256M", "--data", d.Data)
		return d
	}

	gateway("dr", standby)
	gw := gateway("gw1", home)
	weir("cluster", "site", "standby", "dr", "--node", "p1", "--data", node.Data)

	image := write(home.Dir, "web.raw", append(vmtest.BootSector(), make([]byte, 8<<20-512)...))
	home.Define(t, fmt.Sprintf(`<domain type='qemu'><name>web</name><memory unit='MiB'>32</memory><os><type>hvm</type></os><features><acpi/></features>
<devices><disk type='file'><driver type='raw'/><source file='%s'/><target dev='vda'/></disk></devices></domain>`, image))
	home.Virsh(t, "start", "web")

	play(t, ctx, "machine", map[string]any{
		"base":         "http://" + node.Addresses.Admin,
		"setup":        setupURL(t, node),
		"gatewaySetup": setupURL(t, gw),
		"home":         home.URI,
		"standby":      standby.URI,
		"scratch":      home.Dir,
		"disks":        disks,
		"image":        image,
	})

	if state := home.Virsh(t, "domstate", "store"); state != "running" {
		t.Errorf("after its retirement the VM is %s at home", state)
	}
}
