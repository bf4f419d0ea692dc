package vfs

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// OS is the file system of the operating system.
type OS struct{}

var (
	_ FS   = OS{}
	_ File = (*osFile)(nil)
)

const filePerm = 0o600

func (OS) MkdirAll(dir string) error { return os.MkdirAll(dir, 0o700) }

func (OS) Create(name string) (File, error) {
	return opened(openOS(name, os.O_RDWR|os.O_CREATE|os.O_EXCL))
}

func (OS) Open(name string) (File, error) { return opened(openOS(name, os.O_RDWR)) }

// opened converts the result of an open call so that an error comes with a nil File rather than a
// typed nil pointer.
func opened[F File](f F, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return f, nil
}

// OpenDirect implements FS. If the file system does not support direct I/O (tmpfs), it opens the
// file normally and drops its cached pages.
func (OS) OpenDirect(name string) (Reader, error) {
	f, err := openOS(name, os.O_RDONLY|unix.O_DIRECT)
	if errors.Is(err, unix.EINVAL) {
		f, err = openOS(name, os.O_RDONLY)
		if err == nil {
			f.Drop(0, 0)
		}
	}
	return opened(f, err)
}

func (OS) Rename(from, to string) error { return os.Rename(from, to) }

func (OS) Remove(name string) error { return os.Remove(name) }

func (OS) List(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, err
}

func (OS) Stat(name string) (os.FileInfo, error) { return os.Lstat(name) }

func (OS) Free(dir string) (int64, bool) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil || st.Blocks == 0 {
		return 0, false
	}
	return int64(min(st.Bavail, math.MaxInt64/uint64(st.Bsize))) * st.Bsize, true
}

func (OS) SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := d.Sync(); err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	return nil
}

func (OS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, filePerm)
	if err != nil {
		return nil, err
	}

	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("%s: %w", name, ErrLocked)
		}
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}

	return f, nil
}

// osFile is an open file that caches its descriptor.
type osFile struct {
	*os.File
	number atomic.Int64 // the file descriptor; closedFD after Close
}

// closedFD is an invalid descriptor. It makes calls after Close fail, rather than hit another file
// that has reused the old number.
const closedFD = -1

func (f *osFile) fd() int { return int(f.number.Load()) }

func (f *osFile) Close() error {
	f.number.Store(closedFD)
	return f.File.Close()
}

func openOS(name string, flags int) (*osFile, error) {
	f, err := os.OpenFile(name, flags|unix.O_CLOEXEC, filePerm)
	if err != nil {
		return nil, err
	}
	return newOSFile(f), nil
}

// FromOS returns a File like those of OS for a file that was opened in another way, such as through
// an os.Root. Closing the result closes f.
func FromOS(f *os.File) File { return newOSFile(f) }

func newOSFile(f *os.File) *osFile {
	o := &osFile{File: f}
	o.number.Store(int64(f.Fd()))
	return o
}

func (f *osFile) Size() (int64, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	if st.Mode()&os.ModeDevice == 0 {
		return st.Size(), nil
	}
	return f.Seek(0, io.SeekEnd) // a block device; seeking is safe because all other I/O is positioned
}

// writeBytesMax limits the system calls of WriteAt. Linux caches a write in folios of up to its own
// size, and ext4 visits every block of a folio whenever one of them is overwritten or written back.
const writeBytesMax = 64 << 10

func (f *osFile) WriteAt(p []byte, off int64) (done int, err error) {
	for done < len(p) && err == nil {
		at := off + int64(done)
		n := min(len(p)-done, int(writeBytesMax-at%writeBytesMax))
		n, err = f.File.WriteAt(p[done:done+n], at)
		done += n
	}
	return done, err
}

func (f *osFile) ReadvAt(bufs [][]byte, off int64) error {
	return f.vector(unix.SYS_PREADV, "preadv", bufs, off)
}

func (f *osFile) WritevAt(bufs [][]byte, off int64) error {
	return f.vector(unix.SYS_PWRITEV, "pwritev", bufs, off)
}

// vector transfers all of bufs with as few system calls as the kernel allows.
func (f *osFile) vector(trap uintptr, name string, bufs [][]byte, off int64) error {
	v := iovecPool.Get().(*iovecs)
	defer v.release()

	v.set(bufs)

	for rest := v.list; len(rest) > 0; {
		n, _, errno := unix.Syscall6(trap, uintptr(f.fd()), uintptr(unsafe.Pointer(&rest[0])),
			uintptr(min(len(rest), iovecMax)), uintptr(off), uintptr(off>>32), 0)
		switch {
		case errno == unix.EINTR:
			continue
		case errno != 0:
			return fmt.Errorf("%s %s at %d: %w", name, f.Name(), off, errno)
		case n == 0:
			return fmt.Errorf("%s %s at %d: %w", name, f.Name(), off, io.ErrUnexpectedEOF)
		}

		off += int64(n)
		rest = advance(rest, int(n))
	}

	return nil
}

func (f *osFile) Datasync() error {
	for {
		err := unix.Fdatasync(f.fd())
		if err == nil {
			return nil
		}
		if !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("fdatasync %s: %w", f.Name(), err)
		}
	}
}

func (f *osFile) NextData(off int64) (int64, error) {
	at, err := unix.Seek(f.fd(), off, unix.SEEK_DATA) // seeking is safe because all other I/O is positioned
	switch {
	case errors.Is(err, unix.ENXIO):
		return 0, io.EOF
	case errors.Is(err, unix.EINVAL): // the file system does not support SEEK_DATA
		return off, nil
	case err != nil:
		return 0, fmt.Errorf("seek data %s at %d: %w", f.Name(), off, err)
	}
	return at, nil
}

func (f *osFile) NextHole(off int64) (int64, error) {
	at, err := unix.Seek(f.fd(), off, unix.SEEK_HOLE)
	if errors.Is(err, unix.EINVAL) {
		return f.Size()
	}
	if err != nil {
		return 0, fmt.Errorf("seek hole %s at %d: %w", f.Name(), off, err)
	}
	return at, nil
}

func (f *osFile) Allocate(off, n int64) error {
	err := unix.Fallocate(f.fd(), 0, off, n)
	if errors.Is(err, unix.EOPNOTSUPP) {
		size, serr := f.Size()
		if serr != nil {
			return serr
		}
		return f.Truncate(max(size, off+n))
	}

	if err != nil {
		return fmt.Errorf("allocate %s %d+%d: %w", f.Name(), off, n, err)
	}
	return nil
}

func (f *osFile) Punch(off, n int64) error {
	err := unix.Fallocate(f.fd(), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, n)
	if errors.Is(err, unix.EOPNOTSUPP) {
		return f.writeZeroes(off, n)
	}
	if err != nil {
		return fmt.Errorf("punch %s %d+%d: %w", f.Name(), off, n, err)
	}
	return nil
}

// writeZeroes is the fallback for file systems and devices that cannot punch holes.
func (f *osFile) writeZeroes(off, n int64) error {
	for n > 0 {
		step := min(n, int64(len(zeroes)))
		if _, err := f.WriteAt(zeroes[:step], off); err != nil {
			return err
		}
		off, n = off+step, n-step
	}
	return nil
}

func (f *osFile) StartWriteback(off, n int64) {
	_ = unix.SyncFileRange(f.fd(), off, n, unix.SYNC_FILE_RANGE_WRITE) // only a hint; Datasync provides durability
}

func (f *osFile) Drop(off, n int64) {
	_ = unix.Fadvise(f.fd(), off, n, unix.FADV_DONTNEED) // only a hint
}

// zeroes is never written to.
var zeroes [1 << 20]byte
