package server

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/protect/server/host"
)

// directAlignment satisfies O_DIRECT on every supported disk.
const directAlignment = 4096

// directDisk reads a disk past the page cache, which does not see the writes of the disk's
// partitions and file systems.
type directDisk struct{ *os.File }

func openDisk(h host.Host, d host.Disk) (directDisk, error) {
	f, err := os.OpenFile(h.Path("/dev", d.Device), os.O_RDONLY|unix.O_DIRECT, 0)
	return directDisk{f}, err
}

func misalignment(p []byte) int {
	return int(uintptr(unsafe.Pointer(unsafe.SliceData(p))) % directAlignment)
}

// ReadAt reads whole sectors into p, which need not be aligned.
func (d directDisk) ReadAt(p []byte, off int64) (int, error) {
	if misalignment(p) == 0 {
		return d.File.ReadAt(p, off)
	}
	aligned := make([]byte, len(p)+directAlignment)
	aligned = aligned[directAlignment-misalignment(aligned):][:len(p)]
	n, err := d.File.ReadAt(aligned, off)
	return copy(p, aligned[:n]), err
}
