package firstboot

import (
	"bytes"
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"uuid"
)

// labelled returns the devices whose file system has one of the labels. It reads the labels itself,
// because udev has not probed the disks this early in the boot.
func (m *Machine) labelled(labels ...string) []string {
	var out []string
	names, _ := os.ReadDir(filepath.Join(m.Sys, "class/block"))
	for _, n := range names {
		if !isDisk(n.Name()) {
			continue
		}
		if dev := filepath.Join(m.Dev, n.Name()); slices.Contains(labels, labelOf(dev)) {
			out = append(out, dev)
		}
	}
	return out
}

// explicit reports whether dev is a CD, a removable disk or a read-only disk. Such a device was
// attached deliberately to be read, and no protected machine writes to it.
func (m *Machine) explicit(dev string) bool {
	name := filepath.Base(dev)
	if strings.HasPrefix(name, "sr") {
		return true
	}

	at := []string{filepath.Join(m.Sys, "block", name)}
	if whole, _ := filepath.Glob(filepath.Join(m.Sys, "block", "*", name)); len(whole) > 0 {
		at = append(at, filepath.Dir(whole[0])) // a partition has only the ro attribute, so check its disk too
	}

	for _, dir := range at {
		for _, what := range []string{"ro", "removable"} {
			if b, _ := os.ReadFile(filepath.Join(dir, what)); strings.TrimSpace(string(b)) == "1" {
				return true
			}
		}
	}

	return false
}

// isDisk reports whether a block device is a disk, a CD or a partition of one, as opposed to a
// virtual device or a floppy.
func isDisk(name string) bool {
	for _, p := range []string{"loop", "ram", "zram", "fd", "nbd", "dm-", "md"} {
		if strings.HasPrefix(name, p) {
			return false
		}
	}
	return true
}

func labelOf(dev string) string {
	f, err := os.Open(dev)
	if err != nil {
		return ""
	}
	defer f.Close()
	for _, read := range []func(io.ReaderAt) string{extLabel, isoLabel, fatLabel} {
		if l := read(f); l != "" {
			return l
		}
	}
	return ""
}

// extLabel reads s_volume_name of the superblock of ext2, 3 and 4 (kernel.org, ext4 Data
// Structures, 3.1).
func extLabel(r io.ReaderAt) string {
	var b [1024]byte
	if _, err := r.ReadAt(b[:], 1024); err != nil || binary.LittleEndian.Uint16(b[0x38:]) != 0xEF53 {
		return ""
	}
	name, _, _ := bytes.Cut(b[0x78:0x88], []byte{0})
	return string(name)
}

// extID returns s_uuid from the ext superblock of dev, or "" if there is no readable superblock.
func extID(dev string) string {
	f, err := os.Open(dev)
	if err != nil {
		return ""
	}
	defer f.Close()
	var b [1024]byte
	if _, err := f.ReadAt(b[:], 1024); err != nil || binary.LittleEndian.Uint16(b[0x38:]) != 0xEF53 {
		return ""
	}
	return uuid.UUID(b[0x68:0x78]).String()
}

// extBytes returns the size of an ext4 file system, or 0 if there is none. It uses the superblock's
// s_log_block_size, s_blocks_count_lo and, with INCOMPAT_64BIT, s_blocks_count_hi.
func extBytes(r io.ReaderAt) uint64 {
	var b [1024]byte
	if _, err := r.ReadAt(b[:], 1024); err != nil || binary.LittleEndian.Uint16(b[0x38:]) != 0xEF53 {
		return 0
	}
	blocks := uint64(binary.LittleEndian.Uint32(b[4:]))
	if binary.LittleEndian.Uint32(b[0x60:])&0x80 != 0 {
		blocks |= uint64(binary.LittleEndian.Uint32(b[0x150:])) << 32
	}
	return blocks << (10 + binary.LittleEndian.Uint32(b[0x18:])%16)
}

// isoLabel reads the volume identifier of a CD (ECMA-119, 8.4.7).
func isoLabel(r io.ReaderAt) string {
	var b [72]byte
	if _, err := r.ReadAt(b[:], 32768); err != nil || string(b[1:6]) != "CD001" {
		return ""
	}
	return strings.TrimRight(string(b[40:72]), " ")
}

// fatLabel reads the label of a FAT file system. It prefers the entry in the root directory, which
// relabelling updates, to the field in the boot sector (Microsoft FAT specification, 3.2, 3.3,
// 6.1).
func fatLabel(r io.ReaderAt) string {
	var b [512]byte
	if _, err := r.ReadAt(b[:], 0); err != nil || b[510] != 0x55 || b[511] != 0xAA {
		return ""
	}

	le := binary.LittleEndian
	sector, cluster := int64(le.Uint16(b[11:])), int64(b[13])
	if sector < 512 || sector > 4096 || cluster == 0 {
		return ""
	}

	fats, perFAT := int64(b[16]), int64(le.Uint16(b[22:]))
	at, size, label := int64(0), int64(le.Uint16(b[17:]))*32, ""
	switch {
	case string(b[82:87]) == "FAT32":
		perFAT = int64(le.Uint32(b[36:]))
		at, size, label = (int64(le.Uint32(b[44:]))-2)*cluster*sector, cluster*sector, string(b[71:82])
	case string(b[54:57]) == "FAT":
		label = string(b[43:54])
	default:
		return ""
	}

	at += (int64(le.Uint16(b[14:])) + fats*perFAT) * sector
	if l := rootDirLabel(r, at, size); l != "" {
		label = l
	}
	return strings.TrimRight(label, " ")
}

// rootDirLabel finds the volume label among the entries of a FAT root directory of size bytes.
func rootDirLabel(r io.ReaderAt, at, size int64) string {
	const attributes, volume, long = 11, 0x08, 0x0f
	p := make([]byte, min(max(size, 0), 64<<10))
	if n, err := r.ReadAt(p, at); err != nil {
		p = p[:n]
	}
	for ; len(p) >= 32 && p[0] != 0; p = p[32:] {
		if p[0] != 0xE5 && p[attributes]&long == volume {
			return string(p[:11])
		}
	}
	return ""
}
