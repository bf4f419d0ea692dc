package machinedef

import (
	"bytes"
	"regexp"
)

// Lines by which Parse recognizes a format. Proxmox VE's configuration looks like YAML, but has
// other keys.
var (
	vmxLine     = regexp.MustCompile(`(?im)^[ \t]*(config\.version|virtualHW\.version|memsize|guestOS)[ \t]*=`)
	yamlLine    = regexp.MustCompile(`(?m)^[ \t]*"?(cpus|firmware|disks|nics)"?[ \t]*:`)
	proxmoxLine = regexp.MustCompile(`(?m)^[ \t]*(cores|sockets|ostype|smbios1|vmgenid|scsihw|rootfs|machine|bios|agent|vga|(scsi|sata|ide|virtio|net)[0-9]+)[ \t]*:`)
)

// Parse reads a machine from libvirt XML, OVF, VMX, Proxmox VE's configuration or Weir's YAML. It
// recognizes the format by the content. Errors wrap api.ErrInvalid and name the line.
func Parse(text []byte) (Imported, error) {
	if err := checkFileSize(text); err != nil {
		return Imported{}, err
	}

	text, err := toUTF8(text)
	switch {
	case err != nil:
		return Imported{}, err
	case bytes.IndexByte(text, 0) >= 0:
		return Imported{}, lineError(bytes.Count(text[:bytes.IndexByte(text, 0)], []byte("\n"))+1, "the file has a zero byte, so it is not a text file")
	case len(bytes.TrimSpace(text)) == 0:
		return Imported{}, lineError(0, "the file is empty")
	case bytes.HasPrefix(bytes.TrimSpace(text), []byte("<")):
		root, err := parseXML(text)
		if err != nil {
			return Imported{}, err
		}
		if root.name == "Envelope" {
			return readOVF(root)
		}
		return readLibvirt(root)
	case vmxLine.Match(text):
		return parseVMX(text)
	case proxmoxLine.Match(text) && !yamlLine.Match(text):
		return parseProxmox(text)
	}

	return parseYAML(text)
}
