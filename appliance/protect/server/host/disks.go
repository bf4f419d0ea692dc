package host

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Disk is a physical disk, or a virtual one that a hypervisor provides.
type Disk struct {
	Device    string  // the kernel's name, such as sda; it may change at a reboot
	ID        string  // its world-wide name or serial number; empty if it has no unique one
	Size      int64   // bytes
	BlockSize int     // logical sector size
	Sequences []int64 // the diskseq of the disk and of its hidden NVMe paths; 0 on kernels without diskseq

	// These fields are set if there is no ID.
	Attachment string // differs for every disk, and after every reboot or hot-plug
	Port       string // where it is connected, without the numbers that depend on the order of detection

	Refusal string // why its writes cannot be tracked
	Caution string // why it is protected only if the operator names it
}

// detectionOrder matches the numbers in a path of sysfs that the kernel assigns as it finds
// controllers, including the first number of a SCSI address.
var detectionOrder = regexp.MustCompile(`(/(?:virtio|host|target|ata|nvme|session))\d+|/\d+(:\d+:\d+:\d+)`)

// Disks lists the disks, without partitions, stacked devices and empty drives.
func (h Host) Disks() ([]Disk, error) {
	entries, err := os.ReadDir(h.Path("/sys/block"))
	if err != nil {
		return nil, fmt.Errorf("listing the disks: %w", err)
	}

	var disks []Disk
	ids := map[string]int{}
	for _, e := range entries {
		name, dir := e.Name(), "/sys/block/"+e.Name()
		if !h.has(dir, "device") || h.number(dir, "hidden") == 1 || h.number(dir, "size") == 0 || strings.HasPrefix(name, "sr") || strings.HasPrefix(name, "fd") {
			continue
		}

		d := Disk{
			Device:    name,
			Size:      h.number(dir, "size") * 512,
			BlockSize: int(h.number(dir, "queue/logical_block_size")),
			ID:        cmp.Or(h.text(dir, "wwid"), h.text(dir, "device/wwid"), h.text(dir, "serial")),
			Sequences: []int64{h.number(dir, "diskseq")},
		}

		var subsystem, namespace int
		if n, _ := fmt.Sscanf(name, "nvme%dn%d", &subsystem, &namespace); n == 2 {
			for _, path := range h.glob(fmt.Sprintf("/sys/block/nvme%dc*n%d", subsystem, namespace)) {
				d.Sequences = append(d.Sequences, h.number(path, "diskseq"))
			}
		}

		d.Refusal, d.Caution = h.refusal(d), h.caution(d)
		disks = append(disks, d)
		ids[d.ID]++
	}

	for i, d := range disks {
		if d.ID == "" || ids[d.ID] > 1 {
			disks[i].ID = ""
			disks[i].Attachment = fmt.Sprintf("%s/%s/%d", h.text("/proc/sys/kernel/random/boot_id"), d.Device, d.Sequences[0])
			disks[i].Port = detectionOrder.ReplaceAllString(filepath.Dir(h.resolve("/sys/block", d.Device)), "$1$2")
		}
	}

	return disks, nil
}

func (h Host) refusal(d Disk) string {
	dir := "/sys/block/" + d.Device
	switch zoned := h.text(dir, "queue/zoned"); {
	case !h.has(dir, "mq") && len(d.Sequences) == 1:
		return "it has no request queue, so the kernel does not report its writes"
	case zoned != "" && zoned != "none":
		return "it is a zoned device"
	case d.BlockSize != 512 && d.BlockSize != 4096:
		return fmt.Sprintf("it has sectors of %d bytes", d.BlockSize)
	case slices.ContainsFunc(h.glob(dir, "holders/*/dm/uuid"), func(p string) bool { return strings.HasPrefix(h.text(p), "mpath-") }):
		return "it is one path of a dm-multipath device"
	}

	return ""
}

func (h Host) caution(d Disk) string {
	dir := "/sys/block/" + d.Device
	bus := h.resolve(dir)
	on := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(p string) bool { return strings.Contains(bus, p) })
	}

	fabric := slices.ContainsFunc(h.glob(dir, "device/nvme*/transport"), func(p string) bool { return h.text(p) != "pcie" })
	switch {
	case fabric || on("/session", "/rport-", "/nvme-fabrics/", "/rbd/"):
		return onStorageNetwork
	case h.number(dir, "removable") == 1 || on("/usb"):
		return "it is removable"
	case h.number(dir, "ro") == 1:
		return "it is read-only"
	}

	return ""
}

const onStorageNetwork = "it is attached over a storage network, where other hosts may write to it unnoticed"

// IsMedium reports whether the disk is removable or read-only, and so no part of the server's own
// storage.
func (d Disk) IsMedium() bool { return d.Caution != "" && d.Caution != onStorageNetwork }

// DeviceName returns the kernel's name for a path such as /dev/sda or /dev/disk/by-id/..., or "" if
// there is no such block device.
func (h Host) DeviceName(path string) string {
	if !strings.Contains(path, "/") {
		path = "/dev/" + path
	}
	if node := h.resolve(path); strings.HasPrefix(node, "/dev/") && h.has("/sys/class/block", filepath.Base(node)) {
		return filepath.Base(node)
	}
	return ""
}

// DisksBelow returns the devices at the bottom of the stack under a block device, sorted. For a
// disk, that is the disk itself.
func (h Host) DisksBelow(device string) []string {
	dir := "/sys/class/block/" + device
	if h.has(dir, "partition") {
		return h.DisksBelow(filepath.Base(filepath.Dir(h.resolve(dir))))
	}

	var disks []string
	for _, slave := range h.glob(dir, "slaves/*") {
		disks = append(disks, h.DisksBelow(filepath.Base(slave))...)
	}

	if len(disks) == 0 {
		return []string{device}
	}

	slices.Sort(disks)
	return slices.Compact(disks)
}

// HeldBy reports whether the given disks have all the data of a block device. One current member of
// a RAID 1 is enough.
func (h Host) HeldBy(device string, disks []string) bool {
	dir := "/sys/class/block/" + device
	if h.has(dir, "partition") {
		return h.HeldBy(filepath.Base(filepath.Dir(h.resolve(dir))), disks)
	}

	slaves := h.glob(dir, "slaves/*")
	if len(slaves) == 0 {
		return slices.Contains(disks, device)
	}

	var held, lacking int
	for _, slave := range slaves {
		name := filepath.Base(slave)
		switch state := h.text(dir, "md", "dev-"+name, "state"); {
		case state != "" && !strings.Contains(state, "in_sync") && !strings.Contains(state, "journal"): // spare or faulty
		case h.HeldBy(name, disks):
			held++
		default:
			lacking++
		}
	}

	return held > 0 && (lacking == 0 || h.text(dir, "md/level") == "raid1")
}
