package machinedef

import (
	"bytes"
	"regexp"
)

// Lines by which Parse recognizes a format. Proxmox VE's configuration looks like YAML, but has
// other keys.
var (
	vmxLine = regexp.MustCompile(`(?im)^[ \t]*(\.encoding|config\.version|virtualHW\.version|memsize|guestOS)[ \t]*=`)
	// A VM with a TPM has a key safe too, but its settings are readable.
	hardwareLine     = regexp.MustCompile(`(?im)^[ \t]*memsize[ \t]*=`)
	encryptedVMXLine = regexp.MustCompile(`(?im)^[ \t]*encryption\.keySafe[ \t]*=`)
	yamlLine         = regexp.MustCompile(`(?m)^[ \t]*"?(cpus|firmware|disks|nics)"?[ \t]*:`)
	keyLine          = regexp.MustCompile(`(?m)^[ \t{]*["']?\w+["']?[ \t]*:`)
	proxmoxLine      = regexp.MustCompile(`(?m)^[ \t]*(cores|sockets|ostype|smbios1|vmgenid|scsihw|rootfs|machine|bios|agent|vga|(scsi|sata|ide|virtio|net)[0-9]+)[ \t]*:`)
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
	case encryptedVMXLine.Match(text) && !hardwareLine.Match(text):
		return Imported{}, lineError(0, "the file is the VMX of an encrypted VM, which hides its hardware; "+
			"remove the VM's encryption in VMware, or write the definition in YAML")
	case vmxLine.Match(text):
		return parseVMX(text)
	case proxmoxLine.Match(text) && !yamlLine.Match(text):
		return parseProxmox(text)
	case !keyLine.Match(text):
		return Imported{}, lineError(0, "the file is in none of the known formats: libvirt XML, OVF, VMX, "+
			"the .conf of Proxmox VE, and Weir's YAML")
	}

	return parseYAML(text)
}
