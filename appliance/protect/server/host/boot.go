package host

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

var (
	// hardwareName matches device paths that depend on the controller or on the disk's serial number.
	hardwareName = regexp.MustCompile(`/dev/((sd|vd|hd|xvd)[a-z]+\d*\b|nvme\d+n\d+\w*|mmcblk\d+\w*|disk/by-path/\S+|disk/by-id/(ata|scsi|wwn|nvme|virtio|usb|google)-\S+)`)
	// slotName matches interface names that depend on the position of the network card.
	slotName = regexp.MustCompile(`\b(en[opsP]\d\w*|em\d+)\b`)
	comment  = regexp.MustCompile(`(?m)^\s*#.*$`)
	macMatch = regexp.MustCompile(`(?im)^\s*(macaddress:|HWADDR=|mac-address=|(Permanent)?MACAddress=)`)
)

var networkFiles = []string{
	"/etc/network/interfaces", "/etc/network/interfaces.d/*", "/etc/netplan/*.yaml", "/etc/systemd/network/*.network",
	"/etc/sysconfig/network-scripts/ifcfg-*", "/etc/NetworkManager/system-connections/*",
}

func (h Host) settings(path string) string { return comment.ReplaceAllString(h.text(path), "") }

// BootWarnings describes what may keep a copy of the server from booting as a virtual machine, or from reaching the network.
func (h Host) BootWarnings() []string {
	var warnings []string
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	for _, file := range []string{"/etc/fstab", "/etc/crypttab", "/proc/cmdline"} {
		if name := hardwareName.FindString(h.settings(file)); name != "" {
			if file == "/proc/cmdline" {
				file = "The kernel command line"
			}
			warn("%s names %s, which may have another name in the copy. Use UUID= instead; blkid lists the UUIDs.", file, name)
		}
	}
	for _, pattern := range networkFiles {
		for _, file := range h.glob(pattern) {
			if text := h.settings(file); slotName.MatchString(text) && !macMatch.MatchString(text) {
				warn("%s names the interface %s, which may have another name in the copy. Match the interface by its MAC address, which the copy keeps.",
					file, slotName.FindString(text))
			}
		}
	}
	if strings.Contains(h.settings("/etc/crypttab"), "tpm2-device") || h.has("/usr/bin/clevis-decrypt-tpm2") {
		warn("An encrypted volume may be unlocked by the TPM, which is not copied. Make sure that you have its passphrase or recovery key.")
	}
	if h.has("/etc/lvm/devices/system.devices") {
		warn("/etc/lvm/devices/system.devices identifies the disks of LVM by their hardware. If the copy finds no volume groups, remove that file in the copy.")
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
