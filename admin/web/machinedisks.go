package web

import (
	"path"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// machineDisk is a disk of a machine, with the volume that holds its copy.
type machineDisk struct {
	Name, Volume string
	Size         int64
}

// platformDisks are the names under which a VM's UEFI variables, firmware and TPM are copied. They
// hold no files.
var platformDisks = []string{"nvram", "uefi", "tpm"}

// appendDisk adds the disk that a volume of a group holds, unless that is one of platformDisks.
func appendDisk(disks []machineDisk, group, volume string, size int64) []machineDisk {
	name := strings.TrimPrefix(volume, api.MachineVolume(path.Base(group), ""))
	if slices.Contains(platformDisks, name) {
		return disks
	}
	return append(disks, machineDisk{name, volume, size})
}

// disksOf returns the present disks of the machine that a group holds.
func (v *visit) disksOf(g api.Group) (disks []machineDisk) {
	for _, x := range v.status.Volumes {
		if g.Has(x) {
			disks = appendDisk(disks, g.Name, x.Name, x.Size)
		}
	}
	return disks
}

// disksAt returns the machine's disks in a recovery point, by name.
func (m machineDetail) disksAt(p api.Snapshot) (disks []machineDisk) {
	for _, x := range p.Volumes {
		disks = appendDisk(disks, m.Group, x.Name, x.Size)
	}
	slices.SortFunc(disks, func(a, b machineDisk) int { return strings.Compare(a.Name, b.Name) })
	return disks
}
