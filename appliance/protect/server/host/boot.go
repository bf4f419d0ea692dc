package host

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

var (
	// hardwareName matches device paths that depend on the controller or on the disk's serial
	// number.
	hardwareName = regexp.MustCompile(`/dev/((sd|vd|hd|xvd)[a-z]+\d*\b|nvme\d+n\d+\w*|mmcblk\d+\w*|disk/by-path/\S+|disk/by-id/(ata|scsi|wwn|nvme|virtio|usb|google)-\S+)`)
	// cardName matches interface names that depend on the position of the network card.
	cardName = regexp.MustCompile(`\b(en[opsPX]\d\w*|em\d+|eth\d+|p\d+p\d+)\b`)
	comment  = regexp.MustCompile(`(?m)^\s*#.*$`)
	macMatch = regexp.MustCompile(`(?im)^\s*(macaddress:|HWADDR=|mac-address=|(Permanent)?MACAddress=)`)
)

var networkFiles = []string{
	"/etc/network/interfaces", "/etc/network/interfaces.d/*", "/etc/netplan/*.yaml", "/etc/systemd/network/*.network",
	"/etc/sysconfig/network-scripts/ifcfg-*", "/etc/NetworkManager/system-connections/*",
}

func (h Host) settings(path string) string { return comment.ReplaceAllString(h.text(path), "") }

// Mention is the name of a disk or of a network interface in the server's configuration, which
// depends on the hardware.
type Mention struct {
	File, Name string
	Early      bool // the initramfs may need the name
}

// earlyMount matches the lines of fstab that the initramfs uses.
var earlyMount = regexp.MustCompile(`^\s*\S+\s+(/|/usr|\S+\s+swap)\s|x-initrd\.mount`)

// DiskMentions returns the paths of disks and partitions that the server uses when it boots.
func (h Host) DiskMentions() (mentions []Mention) {
	for _, file := range []string{"/proc/cmdline", "/etc/fstab", "/etc/crypttab", "/etc/initramfs-tools/conf.d/resume"} {
		for line := range strings.Lines(h.settings(file)) {
			for _, name := range hardwareName.FindAllString(line, -1) {
				mentions = append(mentions, Mention{file, name, file != "/etc/fstab" || earlyMount.MatchString(line)})
			}
		}
	}
	return mentions
}

// CardMentions returns the names of the server's cards in network settings that do not match MAC
// addresses.
func (h Host) CardMentions() (mentions []Mention) {
	for _, pattern := range networkFiles {
		for _, file := range h.glob(pattern) {
			text := h.settings(file)
			if macMatch.MatchString(text) {
				continue
			}
			for _, name := range cardName.FindAllString(text, -1) {
				if h.has("/sys/class/net", name, "device") {
					mentions = append(mentions, Mention{File: file, Name: name})
				}
			}
		}
	}

	return mentions
}

// KeepsKernelNames reports whether udev is told to leave interfaces with names such as eth0.
func (h Host) KeepsKernelNames() bool {
	return slices.Contains(strings.Fields(h.text("/proc/cmdline")), "net.ifnames=0")
}

// LVMDevicesFile binds the physical volumes of LVM to the IDs of their disks. See lvmdevices(8).
const LVMDevicesFile = "/etc/lvm/devices/system.devices"

// HasLVMDevicesFile reports whether LVMDevicesFile exists.
func (h Host) HasLVMDevicesFile() bool { return h.has(LVMDevicesFile) }

func (h Host) unlocksWithTPM() bool {
	return strings.Contains(h.settings("/etc/crypttab")+h.text("/proc/cmdline"), "tpm2-device") ||
		h.has("/usr/bin/clevis-decrypt-tpm2") && slices.ContainsFunc(h.glob("/sys/block/dm-*/dm/uuid"), func(path string) bool {
			return strings.HasPrefix(h.text(path), "CRYPT-")
		})
}

// BootWarnings describes the problems of a copy that only the server's administrator can solve.
func (h Host) BootWarnings() (warnings []string) {
	warn := func(text string) { warnings = append(warnings, text) }
	if h.unlocksWithTPM() {
		warn("An encrypted volume may be unlocked by the TPM, which is not copied. Make sure that you have its passphrase or recovery key.")
	}

	if h.has("/etc/cloud/cloud.cfg") && !h.has("/etc/cloud/cloud-init.disabled") {
		warn("cloud-init may treat the copy as a new instance, and replace its network settings and SSH host keys. To prevent that, run:\n" +
			"  touch /etc/cloud/cloud-init.disabled")
	}

	if h.firmware() != api.FirmwareBIOS && !h.hasFallbackLoader() {
		warn("The EFI system partition has no fallback loader EFI/BOOT/BOOTX64.EFI, and the firmware's boot entries are not copied. " +
			"On Debian, run the following; elsewhere, reinstall the package shim.\n  grub-install --force-extra-removable")
	}

	return warnings
}

func (h Host) hasFallbackLoader() bool {
	return slices.ContainsFunc([]string{"/boot/efi", "/efi", "/boot"}, func(partition string) bool {
		return slices.ContainsFunc(h.glob(partition, "*/*/*"), func(path string) bool {
			return strings.EqualFold(path, filepath.Join(partition, "EFI/BOOT/BOOTX64.EFI"))
		})
	})
}
