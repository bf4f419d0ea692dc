package hostconfig

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/target/shell"
)

// ovmfDir is where Debian and Ubuntu install the UEFI firmware. Unlike libvirt, QEMU does not look
// for it.
const ovmfDir = "/usr/share/OVMF/"

// CommandLine validates the machine and returns a shell command that starts it in QEMU. A libvirt
// network becomes QEMU's restricted user network, which offers only DHCP.
func (m *Machine) CommandLine() (string, error) {
	if err := m.check(); err != nil {
		return "", err
	}

	def, accelerator := m.Definition, "-accel kvm -cpu host"
	if m.Emulated {
		accelerator = "-accel tcg -cpu max"
	}

	sockets, cores, threads := machinedef.Topology(def)
	parts := []string{"qemu-system-x86_64 " + accelerator, "-machine " + m.machineType(), "-name " + shell.Quote(nameOption(m.Name)),
		fmt.Sprintf("-smp %d,sockets=%d,cores=%d,threads=%d", def.CPUs, sockets, cores, threads), fmt.Sprintf("-m %d", m.memoryMiB())}
	if def.UUID != "" {
		parts = append(parts, "-uuid "+def.UUID)
	}
	if machinedef.Clock(def) == api.ClockLocal {
		parts = append(parts, "-rtc base=localtime")
	}
	if def.OS == api.GuestWindows {
		parts = append(parts, "-device vmgenid")
	}
	if slices.ContainsFunc(m.volumes(), func(volume string) bool { return m.Disks[volume].usesTLS() }) {
		parts = append(parts, tlsObject(machineTLS))
	}

	parts = slices.Concat(parts, m.firmwareOptions(), m.deviceOptions())
	return strings.Join(parts, " \\\n  "), nil
}

func (m *Machine) firmwareOptions() (parts []string) {
	code, template := "OVMF_CODE_4M.fd", "OVMF_VARS_4M.fd"
	switch m.Definition.Firmware {
	case api.FirmwareBIOS:
		return nil
	case api.FirmwareUEFISecure:
		code, template = "OVMF_CODE_4M.secboot.fd", "OVMF_VARS_4M.ms.fd"
		parts = append(parts, "-machine smm=on -global driver=cfi.pflash01,property=secure,value=on")
	}

	parts = append(parts, "-drive if=pflash,unit=0,format=raw,readonly=on,file="+ovmfDir+code)
	if store, ok := m.variables(); ok {
		return append(parts, "-blockdev "+shell.Quote(blockdevOptions(store)+",node-name=variables"), "-machine pflash1=variables")
	}
	return append(parts, "-drive if=pflash,unit=1,format=raw,snapshot=on,file="+ovmfDir+template)
}

// deviceOptions lists the devices with a position first, because QEMU gives any other the first
// slot that is free at that time.
func (m *Machine) deviceOptions() []string {
	placedNICs, otherNICs := m.nicOptions()
	placedDisks, otherDisks := m.diskOptions()
	placed := slices.Concat(m.bridgeOptions(), placedNICs, placedDisks)
	if len(placed) > 0 {
		placed = append(placed, "-vga none -device VGA") // the default display would take its slot before all other devices
	}
	return slices.Concat(placed, otherNICs, otherDisks)
}

// diskOptions returns the options for the disks with a position, and for the others.
func (m *Machine) diskOptions() (placed, others []string) {
	used, boot := map[api.DiskBus]int{}, machinedef.BootOrder(m.Definition)
	declared := map[string]bool{"": true}
	for i, d := range m.Definition.Disks {
		var controller, device string
		list := &others
		if machinedef.IsPlaced(d) {
			list = &placed
			controller, device = m.placedDevice(d)
		} else {
			controller, device = unplacedDevice(d.Bus, used[d.Bus])
			used[d.Bus]++
		}

		*list = append(*list, m.storageOptions(i, d)...)
		if !declared[controller] {
			declared[controller] = true
			*list = append(*list, "-device "+controller)
		}

		device = fmt.Sprintf("-device %s,drive=disk%d%s%s", device, i, sectorOptions(d), identityOptions(d))
		if boot[i] > 0 {
			device += fmt.Sprintf(",bootindex=%d", boot[i])
		}

		*list = append(*list, device)
	}

	return placed, others
}

// placedDevice returns QEMU's device for a disk with a position, and that of its controller if it
// needs one.
func (m *Machine) placedDevice(d machinedef.Disk) (controller, device string) {
	id := fmt.Sprintf("%s%d-%d", d.Bus, d.PCI.Bus, d.PCI.Slot)
	address := m.addressOptions(d.PCI.Bus, d.PCI.Slot, 0)
	switch {
	case m.isBuiltIn(d.Bus, d.PCI):
		return "", fmt.Sprintf("ide-hd,bus=ide.%d", d.Unit)
	case d.Bus == api.BusSATA:
		return "ahci,id=" + id + address, fmt.Sprintf("ide-hd,bus=%s.%d", id, d.Unit)
	case d.Bus == api.BusSCSI:
		return "virtio-scsi-pci,id=" + id + address, fmt.Sprintf("scsi-hd,bus=%s.0,scsi-id=%d,lun=%d", id, d.Target, d.Unit)
	}
	return "", "virtio-blk-pci" + address
}

// unplacedDevice is like placedDevice, for the nth disk without a position on a bus.
func unplacedDevice(bus api.DiskBus, n int) (controller, device string) {
	switch bus {
	case api.BusSCSI:
		return "virtio-scsi-pci,id=scsi", "scsi-hd,bus=scsi.0"
	case api.BusSATA:
		id := fmt.Sprint("sata", n/machinedef.SATAPorts)
		return "ahci,id=" + id, fmt.Sprintf("ide-hd,bus=%s.%d", id, n%machinedef.SATAPorts)
	case api.BusIDE:
		return "", fmt.Sprintf("ide-hd,bus=ide.%d,unit=%d", n/2, n%2)
	}
	return "", "virtio-blk-pci"
}

// storageOptions returns the options that open the disk with index i.
func (m *Machine) storageOptions(i int, d machinedef.Disk) []string {
	var discard string
	if d.Discard {
		discard = ",discard=unmap"
	}

	if m.OverlayDir != "" {
		const overlay = "driver=qcow2,node-name=disk%d,file.driver=file,file.filename=%s,file.cache.direct=on%s"
		return []string{"-blockdev " + shell.Quote(fmt.Sprintf(overlay, i, escapeCommas(m.overlayPath(i)), discard))}
	}

	return []string{
		"-blockdev " + shell.Quote(fmt.Sprintf("%s,node-name=place%d%s", blockdevOptions(m.Disks[d.Volume]), i, discard)),
		fmt.Sprintf("-blockdev driver=raw,node-name=disk%d,file=place%[1]d%s", i, discard),
	}
}

func identityOptions(d machinedef.Disk) (options string) {
	if d.Serial != "" {
		options += ",serial=" + d.Serial
	}
	if d.Serial != "" && d.Bus == api.BusSCSI { // as libvirt does; without it, QEMU 10 refuses more than 20 characters
		options += ",device_id=" + d.Serial
	}
	if d.WWN != "" {
		options += ",wwn=0x" + d.WWN
	}
	return options
}

// machineTLS is the id of the TLS credentials that all disks of a machine share.
const machineTLS = "weir-tls"

func blockdevOptions(d Disk) string {
	switch {
	case d.usesTLS():
		return "driver=nbd," + nbdOptions(d.Place) + ",tls-creds=" + machineTLS
	case d.Kind == NBD:
		return "driver=nbd," + nbdOptions(d.Place)
	case d.NeedsPageCache():
		return "driver=file,filename=" + escapeCommas(d.Place)
	case d.Kind == Block:
		return "driver=host_device,filename=" + escapeCommas(d.Place) + ",cache.direct=on"
	}
	return "driver=file,filename=" + escapeCommas(d.Place) + ",cache.direct=on"
}

// sectorOptions returns the device options for the sector sizes of d, or nothing for the default of
// 512 bytes.
func sectorOptions(d machinedef.Disk) string {
	logical, physical := sectorSizes(d)
	if physical == 512 {
		return ""
	}
	return fmt.Sprintf(",logical_block_size=%d,physical_block_size=%d", logical, physical)
}

// escapeCommas doubles the commas in the value of a QEMU option, because a single comma ends the
// value.
func escapeCommas(s string) string { return strings.ReplaceAll(s, ",", ",,") }

// nameOption returns the value for QEMU's -name. QEMU takes the text before the first = or comma as
// a key, so such names need guest=.
func nameOption(name string) string {
	if strings.ContainsAny(name, "=,") {
		return "guest=" + escapeCommas(name)
	}
	return name
}

// reconnectSeconds is how long QEMU holds requests while the server is unreachable. Without it,
// they fail at once as disk errors.
const reconnectSeconds = 300

// nbdOptions are the options of QEMU's NBD driver for a URI (nbd-uri specification: nbd, nbds,
// nbd+unix).
func nbdOptions(uri string) string {
	u, err := url.Parse(uri)
	if err != nil {
		return "uri=" + escapeCommas(uri)
	}
	export := ",export=" + escapeCommas(strings.TrimPrefix(u.Path, "/")) + fmt.Sprintf(",reconnect-delay=%d", reconnectSeconds)
	if socket := u.Query().Get("socket"); socket != "" {
		return "server.type=unix,server.path=" + escapeCommas(socket) + export
	}
	return "server.type=inet,server.host=" + escapeCommas(u.Hostname()) + ",server.port=" + cmp.Or(u.Port(), "10809") + export
}
