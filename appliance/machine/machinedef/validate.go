package machinedef

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/weirstor/weir/admin/api"
)

// Limits of a definition.
const (
	CPUsMax        = 255 // more need an IOMMU in the guest
	MemoryBytesMin = 16 << 20
	MemoryBytesMax = 16 << 40
	DisksMax       = 64
	NICsMax        = 16

	ideDisksMax   = 4
	labelBytesMax = 128
)

var (
	firmwares = []api.Firmware{api.FirmwareBIOS, api.FirmwareUEFI, api.FirmwareUEFISecure}
	chipsets  = []api.Chipset{api.ChipsetI440FX, api.ChipsetQ35}
	systems   = []api.GuestOS{api.GuestLinux, api.GuestWindows}
	buses     = []api.DiskBus{api.BusVirtio, api.BusSCSI, api.BusSATA, api.BusIDE}
	nicModels = []api.NICModel{api.NICVirtio, api.NICE1000E, api.NICE1000, api.NICVMXNet3, api.NICRTL8139}

	uuidPattern   = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	wwnPattern    = regexp.MustCompile(`^[0-9a-f]{16}$`)
	diskIDPattern = regexp.MustCompile(`^[0-9a-f]{12}$`)
	serialPattern = regexp.MustCompile(`^[A-Za-z0-9_.+-]{1,36}$`)
)

// fieldError is an invalid value in a definition. The field is named by its path in Weir's YAML,
// such as disks[0].bus.
type fieldError struct{ field, cause string }

func (e *fieldError) Error() string { return e.field + ": " + e.cause }

// Validate returns an error that wraps api.ErrInvalid and names the first invalid field of d, if
// there is one.
func Validate(d Definition) error {
	if err := check(d, true); err != nil {
		return fmt.Errorf("%w: machine definition: %w", api.ErrInvalid, err)
	}
	return nil
}

// checker keeps the first invalid field.
type checker struct{ err *fieldError }

func (c *checker) require(ok bool, field, format string, args ...any) {
	if !ok && c.err == nil {
		c.err = &fieldError{field, fmt.Sprintf(format, args...)}
	}
}

func oneOf[T ~string](c *checker, field string, value T, allowed []T) {
	names := make([]string, len(allowed))
	for i, name := range allowed {
		names[i] = string(name)
	}
	c.require(slices.Contains(allowed, value), field, "%.40q is not one of %s", string(value), strings.Join(names, ", "))
}

// check validates d. Unless bound is set, its disks need not have volumes yet.
func check(d Definition, bound bool) *fieldError {
	var c checker
	c.require(d.CPUs >= 1 && d.CPUs <= CPUsMax, "cpus", "%d is not between 1 and %d", d.CPUs, CPUsMax)
	c.require(d.MemoryBytes >= MemoryBytesMin && d.MemoryBytes <= MemoryBytesMax, "memory", "%d bytes is not between 16 MiB and 16 TiB", d.MemoryBytes)
	oneOf(&c, "firmware", d.Firmware, firmwares)

	if d.Chipset != "" {
		oneOf(&c, "chipset", d.Chipset, chipsets)
	}

	c.require(d.Firmware != api.FirmwareUEFISecure || Chipset(d) == api.ChipsetQ35, "chipset", "Secure Boot needs the chipset q35")
	if d.OS != "" {
		oneOf(&c, "os", d.OS, systems)
	}

	c.require(d.UUID == "" || uuidPattern.MatchString(d.UUID), "uuid", "%.40q is not a UUID in lower case", d.UUID)
	c.label("uefi_variables", d.UEFIVariables)
	c.require(d.UEFIVariables == "" || d.Firmware != api.FirmwareBIOS, "uefi_variables", "a machine with BIOS has no UEFI variables")
	c.platform(d)
	c.disks(d, bound)
	c.nics(d.NICs)
	c.require(d.Sockets >= 0 && d.Sockets <= CPUsMax, "sockets", "%d is not between 1 and %d", d.Sockets, CPUsMax)
	c.require(d.Threads >= 0 && d.Threads <= CPUsMax, "threads", "%d is not between 1 and %d", d.Threads, CPUsMax)
	oneOf(&c, "clock", Clock(d), []api.Clock{api.ClockUTC, api.ClockLocal})
	c.require(len(d.Warnings) <= warningsMax, "warnings", "there are %d, and the limit is %d", len(d.Warnings), warningsMax)

	for _, w := range d.Warnings {
		c.text("warnings", w, warningBytesMax)
	}

	if c.err == nil {
		_, c.err = busKinds(d)
	}
	return c.err
}

func (c *checker) disks(d Definition, bound bool) {
	c.require(len(d.Disks) <= DisksMax, "disks", "there are %d, and the limit is %d", len(d.Disks), DisksMax)

	ide := 0
	for i, disk := range d.Disks[:min(len(d.Disks), DisksMax)] {
		field, earlier := fmt.Sprintf("disks[%d].", i), d.Disks[:i]
		c.label(field+"volume", disk.Volume)
		c.require(disk.Volume != "" || !bound, field+"volume", "the name of the volume is missing")
		c.require(disk.Volume == "" || disk.Volume != d.UEFIVariables && !slices.ContainsFunc(earlier, func(x Disk) bool { return x.Volume == disk.Volume }),
			field+"volume", "volume %q is used twice", disk.Volume)
		oneOf(c, field+"bus", disk.Bus, buses)

		if disk.Bus == api.BusIDE {
			ide++
			c.require(Chipset(d) == api.ChipsetI440FX, field+"bus", "the chipset q35 has no IDE controller; use sata")
			c.require(ide <= ideDisksMax, field+"bus", "a machine has at most %d IDE disks", ideDisksMax)
		}

		c.require(disk.Boot >= 0 && disk.Boot <= DisksMax, field+"boot", "%d is not between 1 and %d", disk.Boot, DisksMax)
		c.require(disk.Boot == 0 || !slices.ContainsFunc(earlier, func(x Disk) bool { return x.Boot == disk.Boot }), field+"boot", "position %d is used twice", disk.Boot)
		c.require(disk.Serial == "" || serialPattern.MatchString(disk.Serial), field+"serial", "%.40q is not 1 to 36 letters, digits and _.+-", disk.Serial)
		c.require(disk.ID == "" || diskIDPattern.MatchString(disk.ID), field+"id", "%.40q is not 12 hexadecimal digits in lower case", disk.ID)
		c.require(validWWN(disk), field+"wwn", "%.40q must have 16 hexadecimal digits, and needs the bus scsi or ide", disk.WWN)
		c.driveAddress(field, disk, earlier)
		c.sectorSize(field+"block_size", disk.BlockSize)
		c.sectorSize(field+"physical_block_size", disk.PhysicalBlockSize)
		c.require(disk.PhysicalBlockSize == 0 || disk.PhysicalBlockSize >= disk.BlockSize, field+"physical_block_size", "it is smaller than the logical sector size")
		c.require(disk.BlockSize <= 512 || !isATA(disk.Bus), field+"block_size", "a disk on the bus %s has sectors of 512 bytes; use scsi or virtio", disk.Bus)
	}
}

func validWWN(d Disk) bool {
	return d.WWN == "" || wwnPattern.MatchString(d.WWN) && (d.Bus == api.BusSCSI || d.Bus == api.BusIDE)
}

func isATA(bus api.DiskBus) bool { return bus == api.BusSATA || bus == api.BusIDE }

func (c *checker) sectorSize(field string, size int) {
	c.require(size == 0 || size == 512 || size == 4096, field, "%d is neither 512 nor 4096", size)
}

func (c *checker) nics(nics []NIC) {
	c.require(len(nics) <= NICsMax, "nics", "there are %d, and the limit is %d", len(nics), NICsMax)

	for i, nic := range nics[:min(len(nics), NICsMax)] {
		field := fmt.Sprintf("nics[%d].", i)
		oneOf(c, field+"model", nic.Model, nicModels)
		c.label(field+"network", nic.Network)
		c.label(field+"port_group", nic.PortGroup)
		c.require(nic.ACPIIndex >= 0 && nic.ACPIIndex <= acpiIndexMax, field+"acpi_index", "%d is not between 1 and %d", nic.ACPIIndex, acpiIndexMax)
		c.require(nic.ACPIIndex == 0 || !slices.ContainsFunc(nics[:i], func(x NIC) bool { return x.ACPIIndex == nic.ACPIIndex }),
			field+"acpi_index", "%d is used twice", nic.ACPIIndex)

		if nic.MAC == "" {
			continue
		}

		mac, err := net.ParseMAC(nic.MAC)
		c.require(err == nil && len(mac) == 6 && mac.String() == nic.MAC, field+"mac", "%.40q is not a MAC address such as 52:54:00:ab:cd:01", nic.MAC)
		c.require(err != nil || mac[0]&1 == 0, field+"mac", "%s is a multicast address", nic.MAC)
		c.require(!slices.ContainsFunc(nics[:i], func(x NIC) bool { return x.MAC == nic.MAC }), field+"mac", "%s is used twice", nic.MAC)
	}
}

// label checks a name that is only compared and displayed.
func (c *checker) label(field, s string) { c.text(field, s, labelBytesMax) }

func (c *checker) text(field, s string, limit int) {
	c.require(len(s) <= limit, field, "it has %d bytes, and the limit is %d", len(s), limit)
	c.require(utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }), field, "%q has a character that cannot be printed", s)
}
