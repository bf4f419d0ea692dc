package machinedef

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// SATAPorts is the number of disks on one AHCI controller.
const SATAPorts = 6

// The limits of virtio-scsi.
const (
	scsiTargetMax = 255
	scsiUnitMax   = 16383
)

// BuiltInSATA is the position of the SATA controller that is part of the chipset q35.
var BuiltInSATA = api.PCIPosition{Slot: pciSlotMax}

// IsPlaced reports whether a disk has a position.
func IsPlaced(d Disk) bool { return d.PCI != api.PCIPosition{} }

func shareController(a, b Disk) bool {
	return IsPlaced(a) && a.PCI == b.PCI && a.Bus == b.Bus && a.Bus != api.BusVirtio
}

func clearPosition(d *Disk) {
	d.PCI = api.PCIPosition{}
	d.Target, d.Unit = 0, 0
}

// driveAddress checks the place of a disk on its controller. busKinds checks that of the
// controller.
func (c *checker) driveAddress(field string, d Disk, earlier []Disk) {
	var targetMax, unitMax int
	switch {
	case !IsPlaced(d):
		c.require(d.Target == 0 && d.Unit == 0, field+"pci", "a disk with a target or a unit needs the position of its controller")
	case d.Bus == api.BusSCSI:
		targetMax, unitMax = scsiTargetMax, scsiUnitMax
	case d.Bus == api.BusSATA:
		unitMax = SATAPorts - 1
	default:
		c.require(d.Bus == api.BusVirtio, field+"pci", "the position of the IDE controller cannot be chosen")
	}

	c.require(d.Target >= 0 && d.Target <= targetMax, field+"target", "%d is not between 0 and %d", d.Target, targetMax)
	c.require(d.Unit >= 0 && d.Unit <= unitMax, field+"unit", "%d is not between 0 and %d", d.Unit, unitMax)
	taken := slices.ContainsFunc(earlier, func(x Disk) bool { return shareController(x, d) && x.Target == d.Target && x.Unit == d.Unit })
	c.require(!taken, field+"unit", "unit %d of the controller is used twice", d.Unit)
}

// dropImpossiblePosition clears the position of disk i if no machine can have it together with the
// other positions of d.
func dropImpossiblePosition(d *Definition, i int) {
	var c checker
	c.driveAddress("", d.Disks[i], slices.Concat(d.Disks[:i], d.Disks[i+1:]))
	if _, err := busKinds(*d); err != nil || c.err != nil {
		clearPosition(&d.Disks[i])
	}
}

// InsertDisk inserts a disk of an earlier definition at index i, or at the end. It loses its
// position if another device has taken that.
func InsertDisk(d *Definition, i int, disk Disk) {
	i = min(i, len(d.Disks))
	d.Disks = slices.Insert(d.Disks, i, disk)
	dropImpossiblePosition(d, i)
}
