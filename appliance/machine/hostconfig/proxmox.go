package hostconfig

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/target/shell"
)

// proxmoxBuses gives the number of disks that Proxmox VE allows on each bus, and QEMU's device for
// them.
var proxmoxBuses = map[api.DiskBus]struct {
	places int
	device string
}{
	api.BusVirtio: {16, "virtio-blk-pci"},
	api.BusSCSI:   {31, "scsi-hd"},
	api.BusSATA:   {6, "ide-hd"},
	api.BusIDE:    {4, "ide-hd"},
}

var (
	notInHostName = regexp.MustCompile(`[^A-Za-z0-9]+`)
	vlanSuffix    = regexp.MustCompile(`\.([0-9]+)$`)
)

// ProxmoxCommands validates the machine and returns the shell commands that create it on Proxmox VE
// under the next free ID (see qm(1)). The machine uses devices below /dev in place. Proxmox VE
// attaches no other path, so the other disks and the UEFI variables are copied to the given
// storage. Each network must be a bridge, or BRIDGE.VLAN.
func (m *Machine) ProxmoxCommands(storage string) (string, error) {
	if err := m.check(); err != nil {
		return "", err
	}
	if m.OverlayDir != "" {
		return "", fmt.Errorf("%w: the Proxmox commands cannot use overlays", api.ErrUnsupported)
	}

	for _, volume := range m.volumes() {
		switch d := m.Disks[volume]; {
		case d.Kind == NBD:
			return "", api.Advise(fmt.Errorf("%w: volume %q is served over NBD, which Proxmox VE cannot attach", api.ErrUnsupported, volume),
				"use standby disks, or wait until the clone has filled its disks, and delete it")
		case strings.ContainsAny(d.Place, ",=\n"):
			return "", fmt.Errorf("%w: qm cannot use the path %q, because it has a comma, an equals sign or a line break", api.ErrUnsupported, d.Place)
		}
	}

	disks, err := m.proxmoxDisks(storage)
	if err != nil {
		return "", err
	}

	nics, err := m.proxmoxNICs()
	if err != nil {
		return "", err
	}

	lines := []string{"vmid=$(pvesh get /cluster/nextid)", `qm create "$vmid" ` + shell.Join(m.proxmoxBoard()...)}
	for _, options := range append(append(m.proxmoxVariables(storage), disks...), nics...) {
		lines = append(lines, `qm set "$vmid" `+shell.Join(options...))
	}

	return strings.Join(lines, "\n"), nil
}

func (m *Machine) proxmoxBoard() []string {
	def, system, bios := m.Definition, "l26", "ovmf"
	if def.OS == api.GuestWindows {
		system = "win10"
	}
	if def.Firmware == api.FirmwareBIOS {
		bios = "seabios"
	}

	sockets, _, _ := machinedef.Topology(def) // Proxmox VE has no threads
	options := []string{"--sockets", fmt.Sprint(sockets), "--cores", fmt.Sprint(def.CPUs / sockets), "--cpu", "host",
		"--memory", fmt.Sprint(m.memoryMiB()), "--machine", m.machineType(),
		"--bios", bios, "--ostype", system, "--scsihw", "virtio-scsi-pci", "--serial0", "socket", "--agent", "1"}

	if name := strings.Trim(notInHostName.ReplaceAllString(m.Name, "-"), "-"); name != "" {
		options = append([]string{"--name", name}, options...)
	}
	if def.Clock != "" {
		options = append(options, "--localtime", proxmoxBool(def.Clock == api.ClockLocal))
	}
	if def.UUID != "" {
		options = append(options, "--smbios1", "uuid="+def.UUID)
	}
	return options
}

func proxmoxBool(on bool) string {
	if on {
		return "1"
	}
	return "0"
}

func (m *Machine) proxmoxVariables(storage string) [][]string {
	if m.Definition.Firmware == api.FirmwareBIOS {
		return nil
	}
	kind := ",efitype=4m,pre-enrolled-keys=" + proxmoxBool(m.Definition.Firmware == api.FirmwareUEFISecure)
	if store, ok := m.variables(); ok {
		return [][]string{{"--efidisk0", storage + ":0" + kind + ",import-from=" + store.Place}}
	}
	return [][]string{{"--efidisk0", storage + ":1" + kind}}
}

// proxmoxDisks returns the options for the disks and the boot order. Proxmox VE has no option for a
// sector size, so QEMU gets it as a default for all disks of one kind.
func (m *Machine) proxmoxDisks(storage string) (options [][]string, err error) {
	used, sectors := map[api.DiskBus]int{}, map[string]int{}
	var bootable [machinedef.DisksMax + 1]string
	var globals []string
	boot := machinedef.BootOrder(m.Definition)
	for i, d := range m.Definition.Disks {
		bus, key, drive := proxmoxBuses[d.Bus], fmt.Sprint(d.Bus, used[d.Bus]), m.Disks[d.Volume].Place+",format=raw"
		if used[d.Bus]++; used[d.Bus] > bus.places {
			return nil, fmt.Errorf("%w: Proxmox VE allows %d disks on the bus %s", api.ErrUnsupported, bus.places, d.Bus)
		}

		switch size, _ := sectorSizes(d); {
		case sectors[bus.device] == 0 && size > 512:
			globals = append(globals, fmt.Sprintf("-global %s.logical_block_size=%d -global %[1]s.physical_block_size=%d", bus.device, size))
			fallthrough
		case sectors[bus.device] == 0:
			sectors[bus.device] = size
		case sectors[bus.device] != size:
			return nil, fmt.Errorf("%w: Proxmox VE cannot mix sectors of 512 and 4096 bytes on the bus %s", api.ErrUnsupported, d.Bus)
		}

		if !strings.HasPrefix(drive, "/dev/") {
			drive = storage + ":0,import-from=" + drive
		}
		if d.Discard {
			drive += ",discard=on"
		}
		if d.WWN != "" {
			drive += ",wwn=0x" + d.WWN
		}
		if d.Serial != "" {
			drive += ",serial=" + d.Serial[:min(len(d.Serial), 20)]
		}

		options, bootable[boot[i]] = append(options, []string{"--" + key, drive}), key
	}

	if len(globals) > 0 {
		options = append(options, []string{"--args=" + strings.Join(globals, " ")})
	}

	order := strings.Join(strings.Fields(strings.Join(bootable[1:], " ")), ";")
	return append(options, []string{"--boot", "order=" + order}), nil
}

// ProxmoxNumbers returns the N of each interface netN, which decides its PCI position. kept is
// false if that moves an interface.
func (m *Machine) ProxmoxNumbers() (numbers []int, kept bool) {
	nics := m.Definition.NICs
	var inOrder []int
	for i, nic := range nics {
		inOrder = append(inOrder, i)
		for n := range machinedef.NICsMax {
			if hasPosition(nic) && nic.PCI == machinedef.ProxmoxPosition(machinedef.Chipset(m.Definition), n) {
				numbers = append(numbers, n)
			}
		}
	}

	if len(numbers) < len(nics) {
		return inOrder, !slices.ContainsFunc(nics, hasPosition)
	}
	return numbers, true
}

func (m *Machine) proxmoxNICs() (options [][]string, err error) {
	numbers, _ := m.ProxmoxNumbers()
	for i, nic := range m.Definition.NICs {
		n, card := m.Networks[i], string(nic.Model)
		if n.Bridge == "" || strings.ContainsAny(n.Bridge, ",=") {
			return nil, fmt.Errorf("%w: on Proxmox VE, interface %d needs the name of a bridge", api.ErrInvalid, i+1)
		}
		if nic.MAC != "" {
			card += "=" + strings.ToUpper(nic.MAC)
		}

		card += ",bridge=" + vlanSuffix.ReplaceAllString(n.Bridge, ",tag=$1")
		if n.Unplugged || nic.LinkDown {
			card += ",link_down=1"
		}

		options = append(options, []string{fmt.Sprint("--net", numbers[i]), card})
	}

	return options, nil
}
