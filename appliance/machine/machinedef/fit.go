package machinedef

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// VariablesBytes is the size of the variable store of OVMF's 4 MiB build, which Debian, Ubuntu,
// RHEL and Proxmox VE ship. A store of another size belongs to another build, and is usable only
// with the code of that build.
const VariablesBytes = 528 << 10

// Volume is a volume that a group has at some recovery point.
type Volume struct {
	Name      string
	Size      int64 // bytes
	BlockSize int   // bytes
}

// Fit returns a copy of the valid definition d that uses the given volumes, because volumes are
// created and deleted without a change of the definition. Each disk gets a sector size, and the
// stored domain is left out. The notes describe the differences for users.
func Fit(d Definition, volumes []Volume) (fitted Definition, notes []string) {
	note := func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }
	unused := map[string]Volume{}
	for _, v := range volumes {
		unused[v.Name] = v
	}

	fitted = d
	fitted.Disks, fitted.NICs, fitted.Domain = nil, slices.Clone(d.NICs), ""
	notes = fitPlatform(&fitted, unused)

	for _, name := range []string{d.UEFIVariables, d.UEFICode.Volume, d.TPM.Volume} {
		delete(unused, name)
	}

	attach := func(disk Disk) {
		disk.BlockSize = cmp.Or(disk.BlockSize, unused[disk.Volume].BlockSize)
		if disk.PhysicalBlockSize < disk.BlockSize {
			disk.PhysicalBlockSize = 0
		}
		if disk.BlockSize > 512 && isATA(disk.Bus) {
			note("volume %q has sectors of %d bytes, which the bus %s does not support, so it is attached as scsi", disk.Volume, disk.BlockSize, disk.Bus)
			disk.Bus = api.BusSCSI
			clearPosition(&disk)
		}
		fitted.Disks = append(fitted.Disks, disk)
		delete(unused, disk.Volume)
	}

	for _, disk := range d.Disks {
		if _, ok := unused[disk.Volume]; ok {
			attach(disk)
		} else {
			note("the definition has a disk for volume %q, which is not available, so that disk is left out", disk.Volume)
		}
	}

	for _, v := range volumes {
		if _, ok := unused[v.Name]; !ok {
			continue
		}

		if listsAllDisks(d) {
			note("volume %q is left out, because the machine did not have it at this point", v.Name)
			continue
		}

		if len(fitted.Disks) == DisksMax {
			note("volume %q is left out, because a machine has at most %d disks", v.Name, DisksMax)
			continue
		}

		if len(d.Disks) > 0 {
			note("volume %q is not in the definition, so it is attached after the other disks", v.Name)
		}

		attach(Disk{Volume: v.Name, Bus: defaultBus(d)})
	}

	if Chipset(fitted) != Chipset(d) { // the last IDE disk is gone, but the positions of the devices depend on the chipset
		fitted.Chipset = Chipset(d)
	}
	return fitted, notes
}

// listsAllDisks reports whether d comes from a round of a VM. Any other volume is then that of a
// removed disk, firmware or TPM.
func listsAllDisks(d Definition) bool {
	return d.Domain != "" || slices.ContainsFunc(d.Disks, func(x Disk) bool { return x.ID != "" })
}

// defaultBus returns the bus for a disk that names none: one for which the guest is likely to have
// a driver.
func defaultBus(d Definition) api.DiskBus {
	switch {
	case len(d.Disks) > 0 && d.Disks[0].Bus == api.BusIDE:
		return api.BusSATA // the IDE controller has only four places
	case len(d.Disks) > 0 && d.Disks[0].Bus != "":
		return d.Disks[0].Bus
	case d.OS == api.GuestWindows:
		return api.BusSATA
	}
	return api.BusVirtio
}

// defaultNIC is like defaultBus, for a network interface.
func defaultNIC(os api.GuestOS) api.NICModel {
	if os == api.GuestWindows {
		return api.NICE1000E
	}
	return api.NICVirtio
}
