package disk

import (
	"os"
	"sync"
	"time"
)

// salvageWaitMax is how long a read for a repair waits for a disk.
const salvageWaitMax = 10 * time.Second

// Salvage is like Peek, but for a block that has no other copy, so it also waits for a disk that is busy or slow.
func (d *Disk) Salvage(p []byte, off int64) bool {
	return d.Peek(p, off) || d.spec.Kind != NBD && !d.Status().Point.IsZero() && salvage(d.spec.Place, p, off)
}

// Salvage fills p with whatever the detached disk has at off, and reports whether it did. It takes no lock and writes nothing,
// because a machine may be running on the disk. The caller must verify the bytes.
func (l Left) Salvage(p []byte, off int64) bool {
	return (l.Kind == Raw || l.Kind == Block) && salvage(l.Place, p, off)
}

// hungPaths holds the paths with an abandoned read, so that a dead file server does not block ever more threads.
var hungPaths sync.Map

// salvage reads a file or device through a descriptor of its own. Bytes that cannot be read are zero.
func salvage(path string, p []byte, off int64) bool {
	if _, hung := hungPaths.Load(path); hung {
		return false
	}
	buf, result, abandoned := make([]byte, len(p)), make(chan int), make(chan struct{})
	go func() {
		select {
		case result <- readStorage(path, buf, off):
		case <-abandoned:
			hungPaths.Delete(path)
		}
	}()
	select {
	case n := <-result:
		copy(p, buf)
		return n > 0
	case <-time.After(salvageWaitMax):
		hungPaths.Store(path, true)
		close(abandoned)
		return false
	}
}

// readStorage reads from a regular file or a block device, and returns the number of bytes before the first error.
func readStorage(path string, p []byte, off int64) int {
	if info, err := os.Stat(path); err != nil || info.Mode().Type()&^os.ModeDevice != 0 {
		return 0
	}
	f, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer f.Close()
	n, _ := f.ReadAt(p, off)
	return n
}
