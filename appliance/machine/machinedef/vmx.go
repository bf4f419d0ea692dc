package machinedef

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/strict"
)

var (
	vmxDisk    = regexp.MustCompile(`^(ide|scsi|sata|nvme)[0-9]+:[0-9]+\.present$`)
	vmxNIC     = regexp.MustCompile(`^ethernet[0-9]+\.present$`)
	vmxDropped = regexp.MustCompile(`^(pcipassthru[0-9]+|floppy[0-9]+|parallel[0-9]+|usb|usb_xhci|sound|sharedfolder[0-9]+)\.present$`)
	vmxValue   = regexp.MustCompile(`^(?:"([^"]*)"|([^"#\s]*))\s*(?:#.*)?$`)
	vmxEscape  = regexp.MustCompile(`\|[0-9A-Fa-f]{2}`)
)

// parseVMX reads the configuration file of a VMware virtual machine.
func parseVMX(text []byte) (Imported, error) {
	s, err := parseSettings(text, "=")
	if err != nil {
		return Imported{}, err
	}

	v := vmx{newBuilder(), s}
	v.setCPUs(v.get("numvcpus"))
	v.setCoresPerSocket(v.get("cpuid.corespersocket"))
	v.setMemory(v.get("memsize"), 1<<20)
	v.setUUID(v.get("uuid.bios"))
	v.Definition.OS = guestOS(v.get("guestos").text)

	switch firmware := v.get("firmware"); strings.ToLower(firmware.text) {
	case "efi":
		v.setForeignFirmware(firmware.line, v.isTrue("uefi.secureboot.enabled"))
	case "bios", "":
	default:
		v.fail(firmware.line, "firmware: %.40q is neither bios nor efi", firmware.text)
	}

	for _, device := range v.present(vmxDisk) {
		v.disk(device)
	}

	for _, device := range v.present(vmxNIC) {
		mac := cmp.Or(v.get(device+".generatedaddress"), v.get(device+".address"))
		if !strings.EqualFold(v.get(device+".addresstype").text, "generated") {
			mac = cmp.Or(v.get(device+".address"), mac)
		}
		network := cmp.Or(v.get(device+".networkname").text, v.get(device+".dvs.portgroupid").text, v.get(device+".vnet").text, v.get(device+".connectiontype").text)
		nic := v.addForeignNIC(s[device+".present"].line, mac, cmp.Or(v.get(device+".virtualdev").text, "vlance"), network)
		nic.LinkDown = s[device+".startconnected"].line != 0 && !v.isTrue(device+".startconnected")
	}

	for _, device := range v.present(vmxDropped) {
		v.drop(s[device+".present"].line, "the device %s", device)
	}

	if v.isTrue("vtpm.present") {
		v.dropTPM(s["vtpm.present"].line)
	}
	return v.finish()
}

type vmx struct {
	*builder
	settings settings
}

// get returns a value without its quotes and escapes.
func (v vmx) get(key string) value {
	raw := v.settings[key]
	parts := vmxValue.FindStringSubmatch(raw.text)
	if parts == nil {
		v.fail(raw.line, "%.40s: the value must be in straight double quotes", key)
		return value{}
	}
	raw.text = strings.TrimSpace(vmxEscape.ReplaceAllStringFunc(parts[1]+parts[2], func(escape string) string {
		c, _ := strconv.ParseUint(escape[1:], 16, 8) // the pattern allows only digits
		return string([]byte{byte(c)})
	}))
	return raw
}

func (v vmx) isTrue(key string) bool {
	x := v.get(key)
	on, ok := strict.Bool(x.text)
	if !ok && x.line != 0 && x.text != "0" && x.text != "1" {
		v.fail(x.line, "%.40s: %.40q is neither TRUE nor FALSE", key, x.text)
	}
	return on || x.text == "1"
}

// present returns the devices whose key DEVICE.present matches the pattern and is true.
func (v vmx) present(pattern *regexp.Regexp) (devices []string) {
	for _, key := range v.settings.matching(pattern) {
		if v.isTrue(key) {
			devices = append(devices, strings.TrimSuffix(key, ".present"))
		}
	}
	return devices
}

func (v vmx) disk(device string) {
	line, file := v.settings[device+".present"].line, v.get(device+".filename").text
	if strings.Contains(strings.ToLower(v.get(device+".devicetype").text), "cdrom") {
		v.drop(line, "the cdrom drive %s", device)
		return
	}

	v.addForeignDisk(line, strings.TrimRight(device, "0123456789:"), DiskSource{device, file})
	last := &v.Definition.Disks[len(v.Definition.Disks)-1]
	for i, name := range strings.Split(strings.ToLower(v.get("bios.hddorder").text), ",") {
		if strings.TrimSpace(name) == device {
			last.Boot = i + 1
		}
	}
}
