package server

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/appliance/protect/server/marks"
	"github.com/weirstor/weir/appliance/protect/server/tracker"
)

// Requests of ioctl(2), from linux/fs.h.
const (
	fiBlockMap  = 1
	fiBlockSize = 2
)

const probeBytes = 4096

func trackedDisks(disks []host.Disk) (out []tracker.Disk) {
	for _, d := range disks {
		out = append(out, tracker.Disk{Size: d.Size, Sequences: d.Sequences})
	}
	return out
}

// attach starts an unpinned tracker and tests it: it writes a page to an unnamed file in each file
// system, and checks that the write was marked. tested lists the file systems in which that was
// possible.
func attach(h host.Host, disks []host.Disk, mounts []host.Mount) (t *tracker.Tracker, tested []string, err error) {
	if t, err = tracker.Attach(trackedDisks(disks)); err != nil {
		return nil, nil, err
	}

	for _, m := range mounts {
		if !m.Writable || covered(m, disks) < len(m.Disks) {
			continue
		}

		t.Marks.Dirty.Drain() // new marks cover no round, so nothing is lost
		t.Marks.Issued.Drain()
		written, marked := probe(h, t.Marks, disks, m)
		if written && !marked {
			t.Close()
			return nil, nil, fmt.Errorf("%w: in the self-test, a write to %s was not marked", tracker.ErrUnsupported, m.Path)
		}

		if written {
			tested = append(tested, m.Path)
		}
	}

	return t, tested, nil
}

// probe writes a page to a file system. If the page is then found on the disk, exactly its chunk
// must be marked. Otherwise, as under LVM or encryption, any chunk of the file system's disks must
// be.
func probe(h host.Host, seen *marks.Marks, disks []host.Disk, m host.Mount) (written, marked bool) {
	f, err := os.OpenFile(h.Path(m.Path), os.O_WRONLY|unix.O_TMPFILE, 0o600)
	if err != nil {
		return false, false // the file system is full, or has no unnamed files
	}
	defer f.Close()

	page := make([]byte, probeBytes)
	_, _ = rand.Read(page) // it never fails
	if _, err := f.Write(page); err != nil || f.Sync() != nil {
		return false, false
	}

	disk := slices.IndexFunc(disks, func(d host.Disk) bool { return d.Device == m.Disks[0] })
	if off := m.Start + firstBlock(f); m.Start >= 0 && holds(h, disks[disk], off, page) {
		first, _ := seen.Layout.Span(disk)
		return true, seen.Dirty.Has(first+off/marks.ChunkBytes) && seen.Issued.Has(first+off/marks.ChunkBytes)
	}

	for chunk := range seen.Dirty.All() {
		if disk, _, _ := seen.Layout.Locate(chunk, 1); slices.Contains(m.Disks, disks[disk].Device) && seen.Issued.Has(chunk) {
			return true, true
		}
	}

	return true, false
}

// firstBlock returns the byte offset of a file's first block in its file system, or 0 if it is
// unknown.
func firstBlock(f *os.File) int64 {
	size, err := unix.IoctlGetUint32(int(f.Fd()), fiBlockSize)
	if err != nil {
		return 0
	}
	var block uint32 // the request replaces the file's block number with the file system's
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), fiBlockMap, uintptr(unsafe.Pointer(&block))); errno != 0 {
		return 0
	}
	return int64(block) * int64(size)
}

// holds reports whether a disk has page at off.
func holds(h host.Host, d host.Disk, off int64, page []byte) bool {
	f, err := openDisk(h, d)
	if err != nil {
		return false
	}
	defer f.Close()
	found := make([]byte, len(page))
	_, err = f.ReadAt(found, off)
	return err == nil && bytes.Equal(found, page)
}
