package disk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	intercept "github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/raftstore/writeback"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/shell"
)

// OpenBacking opens raw files, block devices and exports of NBD servers.
func OpenBacking(ctx context.Context, s Spec, isNew bool) (Backing, bool, error) {
	switch s.Kind {
	case Raw:
		return openRaw(s.Place, isNew)
	case Block:
		return openBlock(s.Place)
	case NBD:
		return openNBD(ctx, s.Place)
	}
	return nil, false, fmt.Errorf("%w: kind %q is not known", ErrSpec, s.Kind)
}

// Pace routes the buffered writes of b through p. It has no effect on an NBD export. Call it before
// b is used.
func Pace(b Backing, p *writeback.Pacer) {
	if f, ok := b.(*file); ok {
		f.buffered = p.Writer(f.f)
	}
}

// file is a raw file or a block device.
type file struct {
	waiting  int64 // bytes written since writeback was last started
	direct   direct
	buffered io.WriterAt // writes to f through the page cache

	f     *os.File
	fd    int // of f
	path  string
	block bool // a device: it has a fixed size and cannot report holes
}

func newFile(f *os.File, path string, block bool) *file {
	return &file{
		f:        f,
		buffered: f,
		fd:       int(f.Fd()),
		path:     path,
		block:    block,
		direct:   direct{f: f, on: suitsDirect(f, block)},
	}
}

func openRaw(path string, isNew bool) (Backing, bool, error) {
	info, err := os.Stat(path)
	created := errors.Is(err, fs.ErrNotExist)
	switch {
	case created && !isNew:
		return nil, false, fmt.Errorf("%w: %s; %s", ErrNoFile, path,
			shell.Steps(
				shell.Step("is its file system mounted? If the file is lost permanently, run", "weir disk detach --force DISK"),
				"then add the disk again"))
	case err == nil && info.Mode().IsRegular():
		if err := (intercept.OS{}).CheckNoWriter(path); errors.Is(err, intercept.ErrLocked) {
			return nil, false, fmt.Errorf("%w: %w", ErrBusy, err)
		}
	}

	flags := os.O_RDWR
	if created {
		flags |= os.O_CREATE
	}

	f, err := os.OpenFile(path, flags, 0o600)
	if created && errors.Is(err, fs.ErrNotExist) { // do not create the directory: its file system may be unmounted
		return nil, false, fmt.Errorf("open disk: %w; create the directory %s, or mount its file system", err, filepath.Dir(path))
	}
	if err != nil {
		return nil, false, fmt.Errorf("open disk: %w", err)
	}

	b := newFile(f, path, false)
	if err := b.lock(path, func(m fs.FileMode) bool { return m.IsRegular() }); err != nil {
		return nil, false, errors.Join(err, f.Close())
	}

	if created {
		if err := durable.SyncOSDir(filepath.Dir(path)); err != nil {
			return nil, false, errors.Join(fmt.Errorf("sync the directory of a new disk: %w", err), f.Close())
		}
	}

	return b, created, nil
}

func openBlock(path string) (Backing, bool, error) {
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_EXCL, 0) // O_EXCL fails if the device is mounted
	if errors.Is(err, unix.EBUSY) {
		return nil, false, fmt.Errorf("%w: %w", ErrBusy, err)
	}
	if err != nil {
		return nil, false, fmt.Errorf("open disk: %w", err)
	}

	b := newFile(f, path, true)
	isBlock := func(m fs.FileMode) bool { return m&fs.ModeDevice != 0 && m&fs.ModeCharDevice == 0 }
	if err := b.lock(path, isBlock); err != nil {
		return nil, false, errors.Join(err, f.Close())
	}
	return b, false, nil
}

// lock locks the file for this process and checks its type.
func (b *file) lock(path string, fits func(fs.FileMode) bool) error {
	if err := unix.Flock(int(b.f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		if errors.Is(err, unix.EWOULDBLOCK) {
			return fmt.Errorf("%w: %s is locked", ErrBusy, path)
		}
		return fmt.Errorf("lock disk %s: %w", path, err)
	}

	info, err := b.f.Stat()
	if err != nil {
		return fmt.Errorf("disk %s: %w", path, err)
	}
	if !fits(info.Mode()) {
		return fmt.Errorf("%w: %s is a %v", ErrSpec, path, info.Mode().Type())
	}
	return b.lockOutVMs()
}

// moved implements movable.
func (b *file) moved() bool {
	there, err := os.Stat(b.path)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	own, err := b.f.Stat()
	return err == nil && !os.SameFile(own, there)
}

func (b *file) ReadAt(p []byte, off int64) error {
	b.direct.wait()
	n, err := b.f.ReadAt(p, off)
	if errors.Is(err, io.EOF) {
		clear(p[n:])
		return nil
	}
	if err != nil {
		return fmt.Errorf("read disk at %d+%d: %w", off, len(p), err)
	}
	return nil
}

// Prefetch implements vfs.Prefetcher.
func (b *file) Prefetch(off, n int64) {
	b.direct.wait()
	_ = unix.Fadvise(int(b.f.Fd()), off, n, unix.FADV_WILLNEED) // only a hint
}

func (b *file) WriteAt(p []byte, off int64) error {
	switch started, err := b.direct.start(p, off); {
	case err != nil:
		return err
	case started:
		return nil
	}

	if _, err := b.buffered.WriteAt(p, off); err != nil {
		return fmt.Errorf("write disk at %d+%d: %w", off, len(p), err)
	}

	if b.waiting += int64(len(p)); b.waiting >= writebackBytes {
		b.waiting = 0
		// Start writeback while more data is prepared. This is only a hint: durability comes from
		// Sync.
		_ = unix.SyncFileRange(int(b.f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE)
	}

	return nil
}

// writebackBytes is how many bytes are written before writeback is started.
const writebackBytes = 8 << 20

// blank implements blanker. On a device it succeeds only if the device guarantees zeroes, unlike a
// discard (fallocate(2)).
func (b *file) blank(off, n int64) bool {
	b.direct.wait()
	return unix.Fallocate(int(b.f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, n) == nil
}

// Zero punches a hole if the file system or device supports it, and writes zeroes otherwise.
func (b *file) Zero(off, n int64) error {
	if n == 0 || b.blank(off, n) ||
		b.block && unix.Fallocate(int(b.f.Fd()), unix.FALLOC_FL_ZERO_RANGE|unix.FALLOC_FL_KEEP_SIZE, off, n) == nil {
		return nil
	}

	zeroes := make([]byte, min(n, 256*leaf.BlockSize))
	for n > 0 {
		k := min(n, int64(len(zeroes)))
		if err := b.WriteAt(zeroes[:k], off); err != nil {
			return err
		}
		off, n = off+k, n-k
	}

	return nil
}

func (b *file) Sync() error {
	if err := b.direct.finish(); err != nil {
		return err
	}
	if err := unix.Fdatasync(int(b.f.Fd())); err != nil {
		return fmt.Errorf("sync disk: %w", err)
	}
	return nil
}

func (b *file) Close() error {
	b.direct.peeks.close()
	return errors.Join(b.direct.finish(), b.f.Close())
}

func (b *file) Size() (int64, error) {
	b.direct.wait()
	n, err := b.f.Seek(0, io.SeekEnd)
	if err != nil {
		return 0, fmt.Errorf("size of disk: %w", err)
	}
	return n, nil
}

func (b *file) Grow(size int64) error {
	have, err := b.Size()
	if err != nil || have >= size {
		return err
	}
	if b.block {
		return fmt.Errorf("%w: device has %d bytes, volume %d", ErrSpec, have, size)
	}
	if err := b.f.Truncate(size); err != nil {
		return fmt.Errorf("grow disk from %d to %d bytes: %w", have, size, err)
	}
	return nil
}

// truncate implements prefillable.
func (b *file) truncate() error {
	b.direct.wait()
	return b.f.Truncate(0)
}

// syncStamp implements prefillable.
func (b *file) syncStamp() error { return b.f.Sync() }

func (b *file) Data(r target.Range, f func(target.Range) error) error {
	size, err := b.Size()
	for off, end := r.Off, min(r.Off+r.Len, size); off < end && err == nil; {
		var start int64
		if start, off = b.nextData(off, end); start < off {
			err = f(target.Range{Off: start, Len: off - start})
		}
	}
	return err
}

// nextData returns the first range of data between off and end, or end, end if there is none. Linux
// cannot report the mapped ranges of a device, and some file systems have no holes. In those cases
// the whole range counts as data.
func (b *file) nextData(off, end int64) (from, to int64) {
	if b.block {
		return off, end
	}

	b.direct.wait()
	from, err := b.f.Seek(off, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO), err == nil && from >= end:
		return end, end
	case err != nil:
		return off, end
	}

	if to, err = b.f.Seek(from, unix.SEEK_HOLE); err != nil || to <= from {
		return from, end
	}
	return from, min(to, end)
}
