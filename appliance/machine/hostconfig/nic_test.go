package hostconfig

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/testenv"
)

func at(bus, slot int, bridge api.PCIBridge) api.PCIPosition {
	return api.PCIPosition{Bus: bus, Slot: slot, Bridge: bridge}
}

// placedMachines returns machines with interfaces and disks at each kind of position. They have so
// many disks that libvirt adds bridges.
func placedMachines(t *testing.T) (all []*Machine) {
	for i, x := range []struct {
		chipset   api.Chipset
		positions []api.PCIPosition
	}{
		{api.ChipsetI440FX, []api.PCIPosition{at(0, 18, ""), at(0, 2, ""), at(0, 3, ""), at(2, 5, api.BridgePCI)}},
		{api.ChipsetQ35, []api.PCIPosition{at(3, 0, api.BridgeRootPort)}},
		{api.ChipsetQ35, []api.PCIPosition{at(0, 2, ""), at(1, 0, api.BridgeRootPort), at(3, 4, api.BridgePCIeToPCI), at(6, 18, api.BridgePCI),
			at(6, 19, api.BridgePCI), at(7, 1, api.BridgePCI), at(12, 0, api.BridgeRootPort), at(0, 20, ""), at(0, 21, "")}},
	} {
		var disks []Disk
		for range 12 {
			disks = append(disks, Disk{File, writeFile(t, filepath.Join(t.TempDir(), "disk"), make([]byte, 1<<16))})
		}

		m := newMachine(fmt.Sprint("placed", i), disks...)
		d := &m.Definition
		for n := range 7 {
			d.Disks[n].Bus = api.BusSATA
		}

		d.Disks[7].Bus, d.Disks[7].WWN, d.Disks[7].Serial = api.BusSCSI, "5000c50000000001", strings.Repeat("s", 36)
		d.Chipset, d.CPUs, d.Threads, d.Clock = x.chipset, 2, 2, api.ClockLocal
		placeDisks(d)
		m.Emulated, m.Networks, d.NICs = true, nil, nil

		for n, p := range x.positions {
			d.NICs = append(d.NICs, machinedef.NIC{
				MAC:       fmt.Sprintf("52:54:00:00:00:%02x", n),
				Model:     api.NICVirtio,
				PCI:       p,
				ACPIIndex: n,
				LinkDown:  n == 1,
			})
			m.Networks = append(m.Networks, Network{Tunnel: Tunnel{Local: freeUDP(t), Remote: freeUDP(t)}})
		}

		all = append(all, m)
	}

	return all
}

// placeDisks gives positions to some of the disks on each bus.
func placeDisks(d *machinedef.Definition) {
	d.Disks[0].PCI, d.Disks[0].Unit = at(0, 9, ""), 4
	d.Disks[8].Bus, d.Disks[9].Bus = api.BusSCSI, api.BusSCSI
	d.Disks[8].PCI, d.Disks[8].Unit = at(0, 10, ""), 300
	d.Disks[9].PCI, d.Disks[9].Target = at(0, 10, ""), 2
	d.Disks[11].PCI, d.Disks[11].Discard = at(0, 4, ""), true

	if d.Chipset == api.ChipsetQ35 {
		d.Disks[1].PCI, d.Disks[1].Unit = machinedef.BuiltInSATA, 2
		d.Disks[11].PCI = at(9, 0, api.BridgeRootPort)
	}

	for i := range d.Disks {
		d.Disks[i].Serial = cmp.Or(d.Disks[i].Serial, d.Disks[i].Volume)
	}
}

var ethernetController = regexp.MustCompile(`Bus +(\d+), device +(\d+), function 0:\s+Ethernet`)

// The firmware finds each interface and disk at its position, and the running domain is read as the
// same hardware.
//
//weir:full-only
func TestLibvirtKeepsPositions(t *testing.T) {
	libvirt := virttest.Start(t)
	for _, m := range placedMachines(t) {
		text, err := m.DomainXML()
		if err != nil {
			t.Fatal(err)
		}

		libvirt.Virsh(t, "create", "--validate", writeFile(t, filepath.Join(t.TempDir(), "domain.xml"), []byte(strings.ReplaceAll(text, ` cache="none"`, ""))))
		var found [][]string
		testenv.Until(t, "the firmware has numbered the buses", func() bool {
			out := libvirt.Virsh(t, "qemu-monitor-command", "--hmp", m.Name, "info pci")
			found = ethernetController.FindAllStringSubmatch(out, -1)
			return len(found) == len(m.Networks) && !strings.Contains(out, "bus 255") && !strings.Contains(out, "secondary bus 0")
		})

		for _, nic := range m.Definition.NICs {
			if !slices.ContainsFunc(found, func(f []string) bool { return f[1] == fmt.Sprint(nic.PCI.Bus) && f[2] == fmt.Sprint(nic.PCI.Slot) }) {
				t.Errorf("%s has no interface at %v: %q", m.Name, nic.PCI, found)
			}
		}

		pci := libvirt.Virsh(t, "qemu-monitor-command", "--hmp", m.Name, "info pci")
		read, err := machinedef.ParseLibvirt([]byte(libvirt.Virsh(t, "dumpxml", m.Name)))
		libvirt.Virsh(t, "destroy", m.Name)

		got := read.Definition
		for _, d := range m.Definition.Disks {
			controller := regexp.MustCompile(fmt.Sprintf(`Bus +%d, device +%d, function \d:\s+(SCSI|SATA)`, d.PCI.Bus, d.PCI.Slot))
			d.Volume, d.BlockSize = "", 512
			kept := slices.ContainsFunc(got.Disks, func(x machinedef.Disk) bool { x.Boot = 0; return x == d })
			if machinedef.IsPlaced(d) && !(kept && controller.MatchString(pci)) {
				t.Errorf("%s lacks the disk %+v, and has %+v", m.Name, d, got.Disks)
			}
		}

		hasWWN := slices.ContainsFunc(got.Disks, func(d machinedef.Disk) bool { return d.WWN == "5000c50000000001" })
		if err != nil || !slices.Equal(got.NICs, m.Definition.NICs) || !hasWWN || got.Threads != 2 || machinedef.Clock(got) != api.ClockLocal {
			t.Errorf("%v\n got %+v\nwant %+v", err, got, m.Definition)
		}
	}
}

func TestQEMUAcceptsPositions(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64")
	for _, m := range placedMachines(t) {
		out := askQEMU(t, m, "info qtree")
		wantInOrder(t, out, nil, "0x5000c50000000001")
		wantInOrder(t, out, nil, "SCSI controller, addr 00:0a.0", "scsi-id = 2", "lun = 300", "SATA controller, addr 00:09.0")
		for _, nic := range m.Definition.NICs {
			wantInOrder(t, out, nil, fmt.Sprintf("Ethernet controller, addr 00:%02x.0", nic.PCI.Slot)) // no firmware has numbered the buses
		}
	}
}

func TestProxmoxKeepsItsOwnPositions(t *testing.T) {
	m := fullMachine()
	m.Definition.NICs[0].PCI, m.Definition.NICs[1].PCI, m.Networks[0].Bridge = at(6, 20, api.BridgePCI), at(6, 18, api.BridgePCI), "vmbr0.20"
	text, err := m.ProxmoxCommands("local")
	wantInOrder(t, text, err, "--net2 e1000e=", "bridge=vmbr0,tag=20", "--net0 virtio")
	m.Definition.NICs[0].PCI = at(1, 0, api.BridgeRootPort)
	if numbers, kept := m.ProxmoxNumbers(); kept || !slices.Equal(numbers, []int{0, 1}) {
		t.Errorf("with a position that Proxmox VE does not have: %v, %v", numbers, kept)
	}
}
