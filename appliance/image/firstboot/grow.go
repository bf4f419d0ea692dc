package firstboot

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// growBytesMin is the least gain for which the file system is enlarged. ext4 leaves out a last
// block group that is too small.
const growBytesMin = 32 << 20

// DataDisk describes the data disk.
type DataDisk struct {
	Device          string
	Bytes           int64
	FileSystemBytes int64
}

// CanGrow reports whether the disk has been enlarged beyond its file system.
func (d DataDisk) CanGrow() bool {
	return d.FileSystemBytes > 0 && d.Bytes-tailBytes-d.FileSystemBytes >= growBytesMin
}

// DataDisk returns the sizes of the data disk, or ErrNoDisk if none is mounted.
func (m *Machine) DataDisk() (DataDisk, error) {
	dev := m.mounted()
	if dev == "" {
		return DataDisk{}, ErrNoDisk
	}
	return measureDisk(dev)
}

func measureDisk(dev string) (DataDisk, error) {
	f, err := os.Open(dev)
	if err != nil {
		return DataDisk{}, err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	return DataDisk{Device: dev, Bytes: size, FileSystemBytes: int64(extBytes(f))}, err
}

// GrowDataDisk extends the file system to the end of an enlarged data disk, while the roles run. It
// does nothing otherwise.
//
// The file system must be mounted: only then is the change made by the kernel, through the journal,
// so that it survives a power cut.
func (m *Machine) GrowDataDisk(ctx context.Context) error {
	rescan := filepath.Join(m.Sys, "block", filepath.Base(m.mounted()), "device/rescan")
	_ = os.WriteFile(rescan, []byte("1"), 0o200) // only SCSI disks have and need it
	d, err := m.DataDisk()
	if err != nil || !d.CanGrow() {
		return err
	}
	if err := m.Run(ctx, "resize2fs", d.Device, fmt.Sprintf("%dK", (d.Bytes-tailBytes)>>10)); err != nil {
		return fmt.Errorf("the added space of the data disk cannot be used; the data is not affected: %w", err)
	}
	m.Say("the data disk has grown from %d to %d MiB", d.FileSystemBytes>>20, d.Bytes>>20)
	return nil
}
