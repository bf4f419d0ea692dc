package server

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/tests/testenv"
)

// A running agent notices a preparation, and a new kernel that lacks the drivers.
func TestDefinitionFollowsThePreparation(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		testenv.Missing(t, "needs an x86-64 processor, because machines are defined only for that")
	}

	s := newFakeServer(t)
	s.put("/", "etc/fstab", "/dev/sda2 /a xfs\n/dev/disk/by-id/nvme-x-part12 /b xfs", "dev/disk/by-id/nvme-x", "->/dev/nvme0n1",
		"etc/network/interfaces", "iface eno2.5 inet dhcp", "etc/lvm/devices/system.devices", "")
	inv, cache := s.inventory(), new(listings)
	r, disks, err := inv.report(t.Context(), s.Host, nil, selection{})
	s.must(err)

	expect := func(bus api.DiskBus, serial bool, warnings ...string) {
		t.Helper()
		def := inv.definition(s.Host, installation{Bus: r.Bus, selection: r.selection}, disks, inv.planCopy(t.Context(), s.Host, disks, cache))
		s.must(machinedef.Validate(def))
		if d := def.Disks[1]; d.Bus != bus || (d.Serial != "") != serial || len(def.Warnings) != len(warnings) {
			t.Fatalf("got %+v and %q, want %s and %q", d, def.Warnings, bus, warnings)
		}
		for i, want := range warnings {
			if !strings.Contains(def.Warnings[i], want) {
				t.Errorf("got %q, want %q", def.Warnings[i], want)
			}
		}
	}

	expect(api.BusSATA, false, "/dev/sda2", "eno2", "--prepare")
	s.put("/", "etc/udev/rules.d/61-weir-copy.rules", "")
	expect(api.BusSATA, true, "The initramfs lacks")
	s.put("/", "boot/initrd.img-6.1.0", "virtio_pci.ko\nvirtio_blk.ko")
	expect(api.BusVirtio, true)
	s.put("/", "etc/fstab", "/dev/sdc1 /c xfs")
	expect(api.BusVirtio, true, "Check that this disk is protected")
	s.put("/", "etc/fstab", "", "lib/modules/6.2.0/x", "", "boot/initrd.img-6.2.0", "nvme.ko")
	expect(api.BusSATA, true, "has no driver")
}

// Weir copies more disks than a definition can list. The user must learn that before a failover.
func TestDisksBeyondTheDefinitionAreReported(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		testenv.Missing(t, "needs an x86-64 processor, because machines are defined only for that")
	}

	s := newFakeServer(t)
	inv := s.inventory()
	disks := []host.Disk{{Device: "sda"}}
	for n := 2; n <= machinedef.DisksMax+1; n++ {
		disks = append(disks, host.Disk{Device: fmt.Sprintf("nvme%dn1", n)})
	}

	if plan := inv.planCopy(t.Context(), s.Host, disks[:machinedef.DisksMax], new(listings)); len(plan.warnings) != 0 {
		t.Errorf("all disks fit, but the warnings are %q", plan.warnings)
	}

	plan := inv.planCopy(t.Context(), s.Host, disks, new(listings))
	if len(plan.warnings) != 1 || !strings.HasSuffix(plan.warnings[0], ": nvme65n1.") {
		t.Errorf("the warnings are %q, want one that names the last disk", plan.warnings)
	}
}

func TestNumberedDevicesKeepTheirPositions(t *testing.T) {
	for names, want := range map[string]string{"nvme0n1 vda vdc": "[vda nvme0n1 vdc]", "eno1 eth0 eth10 eth2": "[eth0 eno1 eth2 eth10]"} {
		if got := fmt.Sprint(host.Arrange(strings.Fields(names))); got != want {
			t.Errorf("%s: got %s, want %s", names, got, want)
		}
	}
}
