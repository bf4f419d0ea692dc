package vmrestore

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/qemunbd"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target/nbd/client"
)

// Image is an image that qemu-nbd or libvirt has opened. It reads as zeroes beyond its end, so the
// zero value stands for a missing image. All methods except Close are safe for concurrent use.
type Image struct {
	nbd    *client.Client
	size   int64
	stop   func()
	server *vm.DiskServer // nil with qemu-nbd
}

// openMode is the way in which an image is opened.
type openMode int

const (
	reading        openMode = iota // without a lock
	writingOverlay                 // a new file, without its backing file
)

// openImage starts qemu-nbd. Reads and writes fail once ctx ends.
func openImage(ctx context.Context, s vm.Storage, mode openMode) (*Image, error) {
	options := map[string]any{"driver": s.Format, "file": qemunbd.File(s.Path, true)}
	switch mode {
	case reading:
		options["force-share"] = true
	case writingOverlay:
		options["backing"] = nil
	}
	return serveImage(ctx, s, qemunbd.Options{Image: options, Writable: mode != reading})
}

func serveImage(ctx context.Context, s vm.Storage, opt qemunbd.Options) (*Image, error) {
	var c *client.Client
	opt.OneClient, opt.Connect = true, func(ctx context.Context, place client.Place) (err error) {
		c, err = client.Open(ctx, place)
		return err
	}
	stop, err := qemunbd.Start(ctx, opt)
	if err != nil {
		return nil, fmt.Errorf("opening %s: %w", s.Path, err)
	}
	return &Image{nbd: c, size: c.Size, stop: stop}, nil
}

// openImage has libvirt open a disk of the domain. Unless size is 0, it resizes the disk. ctx
// limits only the opening.
func (t Target) openImage(ctx context.Context, s vm.Storage, access vm.Access, size int64) (*Image, error) {
	server, err := vm.ServeDisk(ctx, t.config(), s, access, size)
	if err != nil {
		return nil, err
	}
	c, err := client.Open(ctx, server.Place)
	if err != nil {
		server.Close()
		return nil, fmt.Errorf("opening %s: %w", s.Place(), err)
	}
	return &Image{nbd: c, size: c.Size, stop: server.Close, server: server}, nil
}

// OpenDisk opens a disk of a domain for reading, until ctx ends. If the VM runs, the content may be
// outdated or wrong, so it is only for use as a blocksync.Reader.
func OpenDisk(ctx context.Context, t Target, name string) (*Image, error) {
	var found vm.Storage
	err := t.withDomain(ctx, func(l *libvirt.Libvirt, d domain) error {
		for _, x := range d.storageElements() {
			if found = storageOf(l, x); found.Name == name && found.Opaque == "" && filepath.IsAbs(found.Path) {
				return nil
			}
		}
		return fmt.Errorf("%w: the VM has no local image of disk %s", api.ErrNotFound, name)
	})
	if err != nil {
		return nil, err
	}
	return openImage(ctx, found, reading)
}

// Close returns when QEMU has closed the image.
func (m *Image) Close() {
	if m.nbd != nil {
		_ = m.nbd.Close() // a writer has flushed before
		m.stop()
	}
}

// ReadAt implements blocksync.Reader.
func (m *Image) ReadAt(p []byte, off int64) error {
	n := max(0, min(int64(len(p)), m.size-off))
	if clear(p[n:]); n == 0 {
		return nil
	}
	return m.nbd.ReadAt(p[:n], off)
}

// DataFrom implements blocksync.SparseReader.
func (m *Image) DataFrom(off, end int64) int64 {
	const step = 256 << 20
	for off < min(end, m.size) {
		extents, err := m.nbd.BlockStatus(off, min(end, m.size, off+step)-off)
		if err != nil || len(extents) == 0 {
			return off // a read will report the error
		}
		for _, x := range extents {
			if x.Flags&client.ExtentZero == 0 {
				return min(off, end)
			}
			off += x.Len
		}
	}

	return end
}

// isZero reports whether [off, end) is readable and holds only zeroes.
func (m *Image) isZero(off, end int64) bool {
	const step = 1 << 20
	for off = m.DataFrom(off, end); off < end; off = m.DataFrom(off+step, end) {
		if p := make([]byte, min(step, end-off)); m.ReadAt(p, off) != nil || !leaf.IsZero(p) {
			return false
		}
	}
	return true
}

// WriteAt implements blocksync.Disk.
func (m *Image) WriteAt(p []byte, off int64) error { return m.nbd.WriteAt(p, off, false) }

// Zero implements blocksync.Disk. QEMU frees the space only if the disk permits discards.
func (m *Image) Zero(off, n int64) error { return m.nbd.WriteZeroes(off, n, false, false) }

// Flush implements blocksync.Disk.
func (m *Image) Flush() error { return m.nbd.Flush() }

// createImage creates an image under another name, calls fill with it, and then gives it the path
// of s, which must be free.
func createImage(ctx context.Context, s vm.Storage, size int64, fill func(vm.Storage) error, options ...string) error {
	temp := vm.Storage{Path: s.Path + ".weir-new", Format: s.Format}
	_ = os.Remove(temp.Path) // a crash may have left it
	defer os.Remove(temp.Path)

	f, err := os.OpenFile(temp.Path, os.O_CREATE|os.O_EXCL, 0o600) // qemu-img would let everybody read it
	if err != nil {
		return err
	}
	defer f.Close()

	args := slices.Concat([]string{"create", "-f", s.Format}, options, []string{temp.Path, strconv.FormatInt(size, 10)})
	if _, err := vm.QEMUImg(ctx, args...); err != nil {
		return err
	}

	// The image gets its name only when it is complete and durable.
	if err := fill(temp); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if _, err := os.Lstat(s.Path); err == nil {
		return fmt.Errorf("%s: %w", s.Path, os.ErrExist)
	}
	return durable.Rename(temp.Path, s.Path)
}
