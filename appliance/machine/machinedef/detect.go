package machinedef

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// Partition types that show how a disk boots, in the notation of sfdisk.
var (
	efiSystemTypes = []string{"C12A7328-F81F-11D2-BA4B-00A0C93EC93B", "0xEF"}
	windowsTypes   = []string{"E3C9E316-0B5C-4DB8-817D-F92DF00215AE", "DE94BBA4-06D1-4D40-A16A-BFD50179D6AC", "0x07", "0x27"}
	linuxTypes     = []string{"0FC63DAF-8483-4772-8E79-3D69D8477DE4", "E6D6D379-F507-44C2-A23C-238F2A3DF928", "4F68BCE3-E8CD-4DB1-96E7-FBCAF984B709", "0x83", "0x8E"}
)

const biosBootType = "21686148-6449-6E6F-744E-656564454649"

// Partitioned is a volume with the content of its partition table.
type Partitioned struct {
	Volume
	Types      []string // of the partitions: a GUID in upper case, or an MBR type such as 0x83
	GPT        bool
	SectorSize int  // the size for which the table was written; 0 if there is no table
	BootCode   bool // the first sector has code for the BIOS
	Active     bool // an MBR partition is marked as the one to boot
}

func (p Partitioned) has(types ...string) bool {
	return slices.ContainsFunc(p.Types, func(t string) bool { return slices.Contains(types, t) })
}

// firmware returns the firmware that boots from p, or "" if none does. Cloud images boot with both
// kinds. They get BIOS, which does not depend on UEFI variables.
func (p Partitioned) firmware() api.Firmware {
	switch efi := p.has(efiSystemTypes...); {
	case p.BootCode && p.GPT && p.has(biosBootType), p.BootCode && !p.GPT && !efi:
		return api.FirmwareBIOS
	case efi:
		return api.FirmwareUEFI
	}
	return ""
}

// ChooseBootDisk returns d with the first disk that has a loader for its firmware as the boot disk.
// d must have no boot order. volumes has an element for each of its disks.
func ChooseBootDisk(d Definition, volumes []Partitioned) Definition {
	boot := slices.IndexFunc(volumes, func(p Partitioned) bool {
		if d.Firmware == api.FirmwareBIOS {
			return p.BootCode && (p.Active || p.has(biosBootType) || p.has(linuxTypes...)) // Windows writes boot code to every disk
		}
		return p.has(efiSystemTypes...)
	})
	if boot > 0 {
		d.Disks = slices.Clone(d.Disks)
		d.Disks[boot].Boot = 1
	}
	return d
}

// Detect returns a definition for a group that has none, and a note that explains it. The boot disk
// is the first volume with a boot loader. A disk with an EFI system partition takes precedence over
// an MBR disk, because Windows writes boot code to every disk.
func Detect(volumes []Partitioned) (d Definition, note string) {
	boot := slices.IndexFunc(volumes, func(p Partitioned) bool { return p.has(efiSystemTypes...) })
	if boot < 0 {
		boot = slices.IndexFunc(volumes, func(p Partitioned) bool { return p.firmware() != "" })
	}

	d, note = Default(api.FirmwareBIOS), "no volume has a boot loader, so BIOS is assumed"
	if boot >= 0 {
		p := volumes[boot]
		if d.Firmware = p.firmware(); p.has(windowsTypes...) && !p.has(linuxTypes...) {
			d.OS, d.NICs[0].Model = api.GuestWindows, defaultNIC(api.GuestWindows)
		}
		note = fmt.Sprintf("the firmware %s was detected from the partitions of volume %q", d.Firmware, p.Name)
		if d.Firmware == api.FirmwareUEFI {
			note += `; that volume must have the fallback loader \EFI\BOOT\BOOTX64.EFI`
		}
	}

	for i, p := range volumes[:min(len(volumes), DisksMax)] {
		disk := Disk{Volume: p.Name, Bus: defaultBus(d)}
		if p.GPT { // an MBR does not show its sector size
			disk.BlockSize = p.SectorSize
		}
		if i == boot {
			disk.Boot = 1
		}
		d.Disks = append(d.Disks, disk)
	}

	return d, "no machine definition is stored: " + note + ", and the processors, the memory and the network interface are defaults"
}
