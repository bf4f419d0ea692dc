package layout

import (
	"bytes"

	"github.com/weirstor/weir/classify/fs"
)

// SystemsEnd returns the offset at which the file systems and logical volumes of a disk without a
// partition table end, or 0 if it has none that Weir knows. It finds only those that end within
// size bytes, except for Btrfs.
func SystemsEnd(disk fs.View, size int64) (int64, error) {
	end, err := btrfsEnd(disk)
	if err != nil || end > 0 {
		return end, err
	}

	for _, replay := range []bool{false, true} { // only the first lists doubtful file systems, and only the second logical volumes
		found, err := Find(disk, size, replay, nil)
		if err != nil {
			return 0, err
		}

		for _, system := range found.Systems {
			system.OnVolume(0, system.Size(), func(_, off, n int64) { end = max(end, off+n) })
		}

		for _, volume := range found.Images {
			if volume.Why != "" {
				continue
			}
			for _, run := range volume.OnVolume() {
				end = max(end, run.Off+run.Len)
			}
		}
	}

	return end, nil
}

// btrfsEnd returns the size that Btrfs uses of a device, or 0 if the device has no Btrfs.
func btrfsEnd(disk fs.View) (int64, error) {
	const (
		superblock  = 64 << 10
		magic       = 0x40
		deviceBytes = 0xd1
	)
	var b [512]byte
	if err := disk.ReadAt(b[:], superblock); err != nil || !bytes.HasPrefix(b[magic:], []byte("_BHRfS_M")) {
		return 0, err
	}
	return int64(le64(b[:], deviceBytes)), nil
}
