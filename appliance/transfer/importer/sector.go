package importer

import (
	"bytes"

	"golang.org/x/sys/unix"
)

// Sectors holds the known sector sizes of a source, in bytes. Zero means unknown.
type Sectors struct {
	Table  int // size for which the partition table was written
	Device int // size that the block device or VHDX reports
}

// Size returns the sector size for a volume with this content. Partition tables count in sectors,
// so with another size the partitions would not be found.
func (s Sectors) Size() int {
	switch {
	case s.Table != 0:
		return s.Table
	case s.Device != 0:
		return s.Device
	}
	return 512
}

// gptMagic begins the second sector of a disk with a GPT (UEFI specification, section 5.3.2).
var gptMagic = []byte("EFI PART")

// SectorsOf detects the sector sizes of src.
func SectorsOf(src Source) (s Sectors, err error) {
	src, _ = unwatched(src)
	if spooled, ok := src.(*spooledSource); ok {
		src = spooled.Source
	}
	if v, ok := src.(*vhdxSource); ok {
		s.Device = v.image.Sector
	}

	if f, ok := src.(*fileSource); ok {
		if n, err := unix.IoctlGetInt(int(f.f.Fd()), unix.BLKSSZGET); err == nil && (n == 512 || n == 4096) {
			s.Device = n
		}
	}

	for _, n := range []int{512, 4096} {
		p := make([]byte, 512)
		if src.Size() < int64(n+len(p)) {
			break
		}
		if err := src.ReadAt(p, int64(n)); err != nil {
			return s, err
		}
		// A stale table for the other size may remain, so prefer the one that matches the device.
		if bytes.HasPrefix(p, gptMagic) && (s.Table == 0 || n == s.Device) {
			s.Table = n
		}
	}

	return s, nil
}

// SectorsAt is SectorsOf for a local raw image or block device. It works even if the file is in
// use.
func SectorsAt(path string) (Sectors, error) {
	f, err := openRegular(path)
	if err != nil {
		return Sectors{}, err
	}
	defer f.Close()
	s := &fileSource{f: f}
	if s.size, err = f.Seek(0, 2); err != nil {
		return Sectors{}, err
	}
	return SectorsOf(s)
}
