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

// ovmfDir is where Debian and Ubuntu install the UEFI firmware. Unlike libvirt, QEMU does not look for it.
const ovmfDir = "/usr/share/OVMF/"

// CommandLine validates the machine and returns a shell command that starts it in QEMU. A libvirt network becomes QEMU's user
// network, which also offers NAT and DHCP.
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
		parts = append(parts, tlsObject)
	}
	parts = slices.Concat(parts, m.firmwareOptions(), m.nicOptions(), m.diskOptions())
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

// sataPorts is the number of disks on one AHCI controller.
const sataPorts = 6

func (m *Machine) diskOptions() (parts []string) {
	used, boot := map[api.DiskBus]int{}, machinedef.BootOrder(m.Definition)
	for i, d := range m.Definition.Disks {
		if m.OverlayDir != "" {
			parts = append(parts, "-blockdev "+shell.Quote(fmt.Sprintf("driver=qcow2,node-name=disk%d,file.driver=file,file.filename=%s,file.cache.direct=on", i, escapeCommas(m.overlayPath(i)))))
		} else {
			parts = append(parts, "-blockdev "+shell.Quote(fmt.Sprintf("%s,node-name=place%d", blockdevOptions(m.Disks[d.Volume]), i)),
				fmt.Sprintf("-blockdev driver=raw,node-name=disk%d,file=place%[1]d", i))
		}
		device, n := "virtio-blk-pci", used[d.Bus]
		used[d.Bus]++
		switch d.Bus {
		case api.BusSCSI:
			if device = "scsi-hd,bus=scsi.0"; n == 0 {
				parts = append(parts, "-device virtio-scsi-pci,id=scsi")
			}
		case api.BusSATA:
			if device = fmt.Sprintf("ide-hd,bus=sata%d.%d", n/sataPorts, n%sataPorts); n%sataPorts == 0 {
				parts = append(parts, fmt.Sprintf("-device ahci,id=sata%d", n/sataPorts))
			}
		case api.BusIDE:
			device = fmt.Sprintf("ide-hd,bus=ide.%d,unit=%d", n/2, n%2)
		}
		device = fmt.Sprintf("-device %s,drive=disk%d%s", device, i, sectorOptions(d))
		if d.Serial != "" {
			device += ",serial=" + d.Serial
		}
		if d.Serial != "" && d.Bus == api.BusSCSI { // as libvirt does; without it, QEMU 10 refuses more than 20 characters
			device += ",device_id=" + d.Serial
		}
		if d.WWN != "" {
			device += ",wwn=0x" + d.WWN
		}
		if boot[i] > 0 {
			device += fmt.Sprintf(",bootindex=%d", boot[i])
		}
		parts = append(parts, device)
	}
	return parts
}

func blockdevOptions(d Disk) string {
	switch {
	case d.usesTLS():
		return "driver=nbd," + nbdOptions(d.Place) + tlsOption
	case d.Kind == NBD:
		return "driver=nbd," + nbdOptions(d.Place)
	case d.Kind == Block:
		return "driver=host_device,filename=" + escapeCommas(d.Place) + ",cache.direct=on"
	}
	return "driver=file,filename=" + escapeCommas(d.Place) + ",cache.direct=on"
}

// sectorOptions returns the device options for the sector sizes of d, or nothing for the default of 512 bytes.
func sectorOptions(d machinedef.Disk) string {
	logical, physical := sectorSizes(d)
	if physical == 512 {
		return ""
	}
	return fmt.Sprintf(",logical_block_size=%d,physical_block_size=%d", logical, physical)
}

// escapeCommas doubles the commas in the value of a QEMU option, because a single comma ends the value.
func escapeCommas(s string) string { return strings.ReplaceAll(s, ",", ",,") }

// nameOption returns the value for QEMU's -name. QEMU takes the text before the first = or comma as a key, so such names need
// guest=.
func nameOption(name string) string {
	if strings.ContainsAny(name, "=,") {
		return "guest=" + escapeCommas(name)
	}
	return name
}

// reconnectSeconds is how long QEMU holds requests while the server is unreachable. Without it, they fail at once as disk errors.
const reconnectSeconds = 300

// nbdOptions are the options of QEMU's NBD driver for a URI (nbd-uri specification: nbd, nbds, nbd+unix).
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
