package machinedef

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/strict"
)

// The values of ResourceType in DMTF's CIM_ResourceAllocationSettingData.
const (
	ovfProcessor = "3"
	ovfMemory    = "4"
	ovfIDE       = "5"
	ovfSCSI      = "6"
	ovfEthernet  = "10"
	ovfDiskDrive = "17"
	ovfStorage   = "20" // another storage controller, such as SATA
	ovfGraphics  = "24"
	ovfDisk      = "31"
)

// readOVF reads the descriptor of an OVF package (DMTF DSP0243), with the extensions of VMware and
// VirtualBox for the firmware.
func readOVF(envelope *element) (Imported, error) {
	system := envelope.find("VirtualSystem")
	if all := envelope.find("VirtualSystemCollection").all("VirtualSystem"); len(all) > 1 {
		return Imported{}, lineError(all[1].line, "the package has %d machines, and a group holds one; export them separately", len(all))
	} else if len(all) == 1 {
		system = all[0]
	}

	hardware := system.find("VirtualHardwareSection")
	if hardware == nil {
		return Imported{}, lineError(envelope.line, "the package has no <VirtualSystem> with a <VirtualHardwareSection>")
	}

	b, items := newBuilder(), ovfItems(envelope, hardware)
	os := system.find("OperatingSystemSection")
	b.Definition.OS = cmp.Or(guestOS(os.attr("osType").text), guestOS(os.find("OSType").text().text), guestOS(os.find("Description").text().text))
	b.ovfFirmware(system, hardware)

	var memory *element
	var disks []*element
	for _, item := range items {
		subType := item.find("ResourceSubType").text().text
		switch item.find("ResourceType").text().text {
		case ovfProcessor:
			b.setCPUs(item.find("VirtualQuantity").text())
			b.setCoresPerSocket(item.find("CoresPerSocket").text())
		case ovfMemory:
			memory = item
		case ovfEthernet:
			nic := b.addForeignNIC(item.line, item.find("Address").text(), subType, item.find("Connection").text().text)
			nic.LinkDown = slices.Contains([]string{"false", "0"}, item.find("AutomaticAllocation").text().text)
		case ovfDiskDrive, ovfDisk:
			disks = append(disks, item)
		case ovfIDE, ovfSCSI, ovfStorage, ovfGraphics:
		default:
			if strings.Contains(subType, "vtpm") {
				b.dropTPM(item.line)
			} else {
				b.drop(item.line, "the device %.60q", cmp.Or(item.find("ElementName").text().text, item.find("Caption").text().text, subType))
			}
		}
	}

	b.setMemory(memory.find("VirtualQuantity").text(), b.ovfUnit(memory.find("AllocationUnits").text()))
	b.ovfDisks(envelope, items, disks)
	return b.finish()
}

// ovfItems returns the devices of the package's default configuration.
func ovfItems(envelope, hardware *element) (items []*element) {
	chosen := ""
	for i, c := range envelope.find("DeploymentOptionSection").all("Configuration") {
		if text := c.attr("default").text; i == 0 || text == "true" || text == "1" {
			chosen = c.attr("id").text
		}
	}

	for _, e := range hardware.children {
		only, bound := strings.Fields(e.attr("configuration").text), e.attr("bound").text
		if strings.HasSuffix(e.name, "Item") && (len(only) == 0 || slices.Contains(only, chosen)) && (bound == "" || bound == "normal") {
			items = append(items, e)
		}
	}

	return items
}

func (b *builder) ovfFirmware(system, hardware *element) {
	config := map[string]value{}
	for _, c := range append(hardware.all("Config"), hardware.all("ExtraConfig")...) {
		config[strings.ToLower(c.attr("key").text)] = c.attr("value")
	}
	b.setUUID(config["uuid"])
	firmware := cmp.Or(config["firmware"], system.find("Machine", "Hardware", "Firmware").attr("type"))
	if strings.HasPrefix(strings.ToLower(firmware.text), "efi") {
		secure, _ := strict.Bool(cmp.Or(config["bootoptions.efisecurebootenabled"], config["uefi.secureboot.enabled"]).text)
		b.setForeignFirmware(firmware.line, secure)
	}
}

var ovfPowerOfTwo = regexp.MustCompile(`^bytes?\*2\^([0-4]?[0-9])$`)

// ovfUnit returns the bytes in a unit of memory. Older packages name the unit instead of using the
// form "byte * 2^20".
func (b *builder) ovfUnit(v value) int64 {
	unit := strings.ToLower(strings.ReplaceAll(v.text, " ", ""))
	if power := ovfPowerOfTwo.FindStringSubmatch(unit); power != nil {
		n, _ := strconv.Atoi(power[1]) // the pattern allows only digits
		return 1 << n
	}

	bytes := map[string]int64{
		"":          1 << 20,
		"byte":      1,
		"bytes":     1,
		"kb":        1 << 10,
		"kilobytes": 1 << 10,
		"mb":        1 << 20,
		"megabytes": 1 << 20,
		"gb":        1 << 30,
		"gigabytes": 1 << 30,
	}[unit]
	if bytes == 0 {
		b.fail(v.line, `memory: %.40q is not a unit such as "byte * 2^20"`, v.text)
	}
	return max(bytes, 1)
}

// ovfDisks adds the disks in the order in which the package lists them.
func (b *builder) ovfDisks(envelope *element, items, disks []*element) {
	if len(disks) > DisksMax {
		b.fail(disks[DisksMax].line, "the machine has more than %d disks", DisksMax)
		return
	}

	with := func(list []*element, attr, text string) *element {
		if i := slices.IndexFunc(list, func(e *element) bool { return e.attr(attr).text == text }); i >= 0 {
			return list[i]
		}
		return nil
	}

	for n, item := range disks {
		controller := "unknown"
		if i := slices.IndexFunc(items, func(e *element) bool { return e.find("InstanceID").text().text == item.find("Parent").text().text }); i >= 0 {
			controller = ovfController(items[i])
		}
		disk := with(envelope.find("DiskSection").all("Disk"), "diskId", path.Base(item.find("HostResource").text().text))
		file := with(envelope.find("References").all("File"), "id", disk.attr("fileRef").text)
		b.addForeignDisk(item.line, controller, DiskSource{fmt.Sprint("disk", n+1), file.attr("href").text})
	}
}

func ovfController(item *element) string {
	switch kind := item.find("ResourceType").text().text; {
	case kind == ovfIDE:
		return "ide"
	case kind == ovfSCSI:
		return "scsi"
	case strings.Contains(strings.ToLower(item.find("ResourceSubType").text().text), "nvme"):
		return "nvme"
	}
	return "sata"
}
