package vmrestore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/nbd/client"
)

// Image is an image that qemu-nbd has opened. It reads as zeroes beyond its end, so the zero value stands for a missing image. All
// methods except Close are safe for concurrent use.
type Image struct {
	nbd  *client.Client
	size int64
	stop func()
}

// openMode is the way in which an image is opened.
type openMode int

const (
	reading        openMode = iota // without a lock
	writing                        // QEMU opens the backing files read-only
	writingOverlay                 // without its backing file
)

// openImage starts qemu-nbd. Reads and writes fail once ctx ends.
func openImage(ctx context.Context, s vm.Storage, mode openMode) (*Image, error) {
	dir, err := os.MkdirTemp("", "weir-restore-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir) // the connection outlives the socket's name
	place := client.Place{Network: "unix", Address: filepath.Join(dir, "nbd")}
	serving, cancel := context.WithCancelCause(ctx)
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		cancel(serve(serving, s, mode, place.Address))
	}()
	stop := func() {
		cancel(nil)
		<-exited
	}
	for backoff.Sleep(serving, 5*time.Millisecond) == nil {
		if c, err := client.Open(serving, place); err == nil {
			return &Image{nbd: c, size: c.Size, stop: stop}, nil
		}
	}
	stop()
	return nil, fmt.Errorf("opening %s: %w", s.Path, context.Cause(serving))
}

// serve runs qemu-nbd until its client leaves or ctx ends. SIGTERM lets it close the image in order.
func serve(ctx context.Context, s vm.Storage, mode openMode, socket string) error {
	options := struct {
		Driver  string            `json:"driver"`
		File    map[string]string `json:"file"`
		Shared  bool              `json:"force-share,omitempty"`
		Backing json.RawMessage   `json:"backing,omitempty"`
	}{Driver: s.Format, File: map[string]string{"driver": "file", "filename": s.Path}, Shared: mode == reading}
	args := []string{"--socket=" + socket}
	if isDevice(s.Path) { // the page cache would hide the writes of a VM that bypasses it
		options.File["driver"], options.File["cache.direct"] = "host_device", "on"
	}
	switch mode {
	case reading:
		args = append(args, "--read-only")
	case writingOverlay:
		options.Backing = json.RawMessage("null")
	}
	name, err := json.Marshal(options)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "qemu-nbd", append(args, "json:"+string(name))...)
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, time.Minute
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	runtime.LockOSThread() // the signal is sent when the starting thread ends
	defer runtime.UnlockOSThread()
	output, err := cmd.CombinedOutput()
	if output = bytes.Join(bytes.Fields(output), []byte(" ")); len(output) > 0 {
		return errors.New(string(output))
	}
	return err
}

// OpenDisk opens a disk of a domain for reading, until ctx ends. If the VM runs, the content may be outdated or wrong, so it is only
// for use as a blocksync.Reader.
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

// Close returns when qemu-nbd has closed the image.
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

// Zero implements blocksync.Disk. A preallocated image keeps its space.
func (m *Image) Zero(off, n int64) error { return m.nbd.WriteZeroes(off, n, false, true) }

// Flush implements blocksync.Disk.
func (m *Image) Flush() error { return m.nbd.Flush() }

// createImage creates an image under another name, calls fill with it, and then gives it the path of s, which must be free.
func createImage(ctx context.Context, s vm.Storage, size int64, fill func(vm.Storage) error, options ...string) error {
	temp := vm.Storage{Path: s.Path + ".weir-new", Format: s.Format}
	_ = os.Remove(temp.Path) // a crash may have left it
	defer os.Remove(temp.Path)
	f, err := os.OpenFile(temp.Path, os.O_CREATE|os.O_EXCL, 0o600) // qemu-img would let everybody read it
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := vm.QEMUImg(ctx, slices.Concat([]string{"create", "-f", s.Format}, options, []string{temp.Path, strconv.FormatInt(size, 10)})...); err != nil {
		return err
	}
	if err := cmp.Or(fill(temp), f.Sync()); err != nil {
		return err
	}
	if _, err := os.Lstat(s.Path); err == nil {
		return fmt.Errorf("%s: %w", s.Path, os.ErrExist)
	}
	return durable.Rename(temp.Path, s.Path)
}

func isDevice(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.Mode().Type() == os.ModeDevice
}

// stampOf returns a text that changes when a file of the chain is written. It waits briefly for a writer to leave, which may be the
// qemu-nbd of a gateway that was killed.
func stampOf(ctx context.Context, c vm.Chain) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	all := sha256.New()
	for _, path := range slices.Concat(c.Own, c.Backing) {
		stamp, err := vm.WriteStamp(path)
		for errors.Is(err, vfs.ErrLocked) && backoff.Sleep(ctx, 100*time.Millisecond) == nil {
			stamp, err = vm.WriteStamp(path)
		}
		if err != nil {
			return "", err
		}
		fmt.Fprintln(all, stamp)
	}
	return fmt.Sprintf("%.16x", all.Sum(nil)), nil
}
