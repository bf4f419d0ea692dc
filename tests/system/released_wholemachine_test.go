package system

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestReleasedWholeMachine opens a node and a gateway of release 0.5.0. They have retention
// settings, alerts, a retired VM, and the VM app, whose points include its firmware, its TPM and
// its domain.
//
//weir:extra
func TestReleasedWholeMachine(t *testing.T) {
	testenv.Need(t, "qemu-img", "swtpm_setup")
	s := unpackSites(t, "0.5.0", "/tmp/compat5")
	if s == nil {
		return
	}

	points := map[string]string{
		"web@first":        "4637d7fb2ca71894",
		"idle-vda@round1":  "69c767fd72cbe74e",
		"old-vda@round1":   "512c5b7d52010101",
		"app-vda@round1":   "a5f34e67d59a985f",
		"app-vdb@round1":   "081c8a314605b3c1",
		"app-vda@round2":   "c3df0cc69d309fc9",
		"app-vdb@round2":   "0d1100376152709d",
		"app-uefi@round1":  "443abde9f3745e8b",
		"app-nvram@round1": "34cf9a8bd6f113cb",
	}

	ctx, node := s.ctx, s.startNode()
	checkPoints(t, node, points)
	wants(t, weir(t, ctx, node, "cluster", "retention", "--json"), `"days": 30`)
	wants(t, weir(t, ctx, node, "cluster", "defaults", "--json"), `"keep_daily": 31`, s.dir+"/standby", "gw/main")
	wants(t, weir(t, ctx, node, "machine", "show", "old", "--json"), `"retired"`, `"2036-`)
	wants(t, weir(t, ctx, node, "group", "machine", "gw/app", "--point", "round1", "--json"), "e92cea045dc2", "324322cb59b0", "tpm-crb")
	wants(t, weir(t, ctx, node, "recovery", "show", "shop", "--json"), `"always"`, `"never"`, `"lab"`, `"same_networks": true`)
	wants(t, weir(t, ctx, node, "alert", "list", "--json"), "r3g6rpbi", "weekly")

	// The new libvirt has no domains, so the restore must take the whole VM from the point.
	vm := s.dir + "/vm/"
	run(t, ctx, "rm", vm+"app-a.qcow2", vm+"app-b.qcow2", vm+"app-vars.fd", vm+"code.fd")
	run(t, ctx, "mkdir", "-p", s.dir+"/scratch")
	libvirt := virttest.StartIn(t, s.dir+"/virt")
	gateway := s.startGateway()
	s.checkServed(gateway, "web", "85d4e74599f75600")
	waitDisks(t, ctx, gateway, "web")
	checkHash(t, s.dir+"/standby/web.raw", "85d4e74599f75600")
	weir(t, ctx, gateway, "verify", "web")
	wants(t, declined(t, ctx, gateway, 5, "snapshot", "retention", "web", "--keep-daily", "1"), "30-day")

	weir(t, ctx, gateway, "restore", "app", "--at", "round1", "--yes", "--no-undo")
	for image, point := range map[string]string{"app-a.qcow2": "app-vda@round1", "app-b.qcow2": "app-vdb@round1"} {
		run(t, ctx, "qemu-img", "convert", "-U", "-O", "raw", vm+image, vm+"restored.raw")
		checkHash(t, vm+"restored.raw", points[point])
	}

	checkHash(t, strings.TrimSpace(libvirt.Virsh(t, "dumpxml", "app", "--xpath", "//loader/text()")), points["app-uefi@round1"])
	checkHash(t, vm+"app-vars.fd", points["app-nvram@round1"])
	uuid := strings.TrimSpace(libvirt.Virsh(t, "domuuid", "app"))
	checkHash(t, filepath.Join(libvirt.Dir, "c/libvirt/qemu/swtpm", uuid, "tpm2/tpm2-00.permall"), "e594b2b2128ddf78")
	wants(t, libvirt.Virsh(t, "desc", "app"), "fixture app")

	s.checkRebuiltIndex(gateway, node, points)
}
