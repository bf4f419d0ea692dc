package importer

import (
	"bytes"

	"golang.org/x/sys/unix"
)

// Sectors are the sizes of a sector that a source is known to have, in bytes; 0: nothing is known.
type Sectors struct {
	Table  int // that its partition table was written for
	Device int // that it tells as a block device or a VHDX
}

// Size is what a volume with the same content should have: partition tables count in sectors, so with others the partitions are not found.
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

// SectorsOf says what sectors src has.
func SectorsOf(src Source) (s Sectors, err error) {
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
		// A table for the other size may be left from before: that of the device counts.
		if bytes.HasPrefix(p, gptMagic) && (s.Table == 0 || n == s.Device) {
			s.Table = n
		}
	}
	return s, nil
}

// SectorsAt is SectorsOf of a raw image or block device of this machine, whoever else uses it.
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
