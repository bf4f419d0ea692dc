package machinedef

import (
	"regexp"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// A guest from VMware or VirtualBox may lack the virtio drivers, and KVM does not offer all of
// those hypervisors' devices. The functions in this file choose the devices with which such a guest
// is most likely to boot.

var linuxNames = regexp.MustCompile(`linux|ubuntu|debian|centos|rhel|red ?hat|fedora|sles|suse|photon|oracle|coreos`)

// guestOS classifies the name of an operating system, such as windows2019srv_64Guest or Ubuntu_64.
func guestOS(name string) api.GuestOS {
	switch name = strings.ToLower(name); {
	case strings.HasPrefix(name, "win") || strings.Contains(name, "windows") || strings.HasPrefix(name, "longhorn"):
		return api.GuestWindows
	case linuxNames.MatchString(name):
		return api.GuestLinux
	}
	return ""
}

// addForeignDisk adds a disk whose controller is of the given kind, such as scsi or nvme. The
// firmware must be set.
func (b *builder) addForeignDisk(line int, controller string, source DiskSource) {
	bus := api.BusSATA
	if controller == string(api.BusIDE) && b.Definition.Firmware == api.FirmwareBIOS {
		bus = api.BusIDE
	}
	if controller != string(bus) {
		b.drop(line, "the %s controller of disk %s; the disk is attached as %s, which needs no additional driver", controller, source.Device, bus)
	}
	b.addDisk(line, Disk{Bus: bus, BlockSize: 512}, source)
}

// addForeignNIC adds an interface of the given model. The operating system must be set.
func (b *builder) addForeignNIC(line int, mac value, model, network string) *NIC {
	kept := api.NICModel(strings.ToLower(model))
	if kept != api.NICE1000 && kept != api.NICE1000E && kept != api.NICVirtio {
		if kept = api.NICE1000E; b.Definition.OS == api.GuestLinux {
			kept = api.NICVirtio
		}
		b.drop(line, "the network adapter model %.40q; the machine gets %s", model, kept)
	}
	if b.Definition.OS == api.GuestLinux && len(b.Definition.NICs) == 0 {
		b.drop(line, "the PCI positions of the interfaces, so Linux may give them other names")
	}
	return b.addNIC(line, mac, string(kept), network)
}

// setForeignFirmware selects UEFI, whose variables are in a format that OVMF cannot read.
func (b *builder) setForeignFirmware(line int, secure bool) {
	if b.Definition.Firmware = api.FirmwareUEFI; secure {
		b.Definition.Firmware = api.FirmwareUEFISecure
	}
	b.drop(line, `the UEFI variables; the firmware will start \EFI\BOOT\BOOTX64.EFI`)
}
