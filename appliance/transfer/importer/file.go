package importer

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// fileSource is a raw disk in a local file or block device.
type fileSource struct {
	f     *os.File
	begin int64 // offset of the disk within the file
	size  int64
}

// openFile opens a raw image or a block device. It opens a block device that is not shared
// exclusively, as a mount does (open(2), O_EXCL), and returns ErrBusy if the device is in use.
func openFile(at section) (Source, error) {
	path := at.path
	f, err := openRegular(path)
	if err != nil {
		return nil, err
	}

	st, err := f.Stat()
	if err == nil && st.Mode().Type() == os.ModeDevice && !at.shared {
		_ = f.Close()
		f, err = os.OpenFile(path, os.O_RDONLY|unix.O_EXCL, 0)
		if errors.Is(err, unix.EBUSY) {
			return nil, fmt.Errorf("%w: %s is mounted, swap, or part of another device (lsblk shows which); import a snapshot of it", ErrBusy, path)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrSource, err)
		}
	}

	s := &fileSource{f: f, begin: at.off, size: at.len}
	if err == nil && s.size == 0 {
		err = fmt.Errorf("%w: %s is empty", ErrSource, path)
	}

	if err != nil {
		_ = f.Close()
		return nil, err
	}

	return s, nil
}

func (s *fileSource) Size() int64 { return s.size }

func (s *fileSource) ReadAt(p []byte, off int64) error {
	n, err := s.f.ReadAt(p, s.begin+off)
	if n == len(p) {
		return nil
	}
	return fmt.Errorf("%s at %d: %d of %d bytes: %w", s.f.Name(), off, n, len(p), err)
}

// Extents finds holes with lseek(2). If the file system cannot report holes, everything counts as
// data.
func (s *fileSource) Extents(off, n int64) ([]Extent, error) {
	off += s.begin
	end := off + n
	data, err := s.f.Seek(off, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return []Extent{{Len: n, Zero: true}}, nil
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.EOPNOTSUPP):
		return []Extent{{Len: n}}, nil
	case err != nil:
		return nil, fmt.Errorf("holes: %w", err)
	case data >= end:
		return []Extent{{Len: n, Zero: true}}, nil
	}

	hole, err := s.f.Seek(data, unix.SEEK_HOLE)
	if err != nil {
		return nil, fmt.Errorf("holes: %w", err)
	}
	if hole <= data {
		return nil, fmt.Errorf("holes: %s shrinks while it is read: %w", s.f.Name(), ErrBusy)
	}

	var out []Extent
	if data > off {
		out = append(out, Extent{Len: data - off, Zero: true})
	}
	return append(out, Extent{Len: min(hole, end) - data}), nil
}

func (s *fileSource) Close() error { return s.f.Close() }

// readAvailable fills p from f at off, with zeroes beyond the end.
func readAvailable(f io.ReaderAt, p []byte, off int64) error {
	n, err := f.ReadAt(p, off)
	clear(p[n:])
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
