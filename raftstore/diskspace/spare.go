package diskspace

import (
	"errors"
	"fmt"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/errkind"
)

// ErrFull means that the disk has no space for a write. Nothing was changed.
var ErrFull = errkind.Full.Errorf("disk of the provider is full")

// IsFull reports whether err means that the disk is full or the process's disk quota is exceeded.
func IsFull(err error) bool {
	return errors.Is(err, ErrFull) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// spareStep is how much of a spare is written at a time.
const spareStep = 1 << 20

// Spare reserves space on a file system in the form of a file of zeroes. It is safe for concurrent
// use.
type Spare struct {
	fs    vfs.FS
	path  string
	bytes int64

	mu   sync.Mutex
	held bool
}

// NewSpare reserves the given number of bytes in the file path, reusing a file left by an earlier
// process. A lack of space is not an error: Held reports whether the reservation succeeded.
func NewSpare(fs vfs.FS, path string, bytes int64) (*Spare, error) {
	s := &Spare{fs: fs, path: path, bytes: bytes}
	if bytes <= 0 {
		return s, nil
	}
	if err := s.Hold(); err != nil && !IsFull(err) {
		return nil, err
	}
	return s, nil
}

// Held reports whether the space is reserved. A spare of zero bytes is always held.
func (s *Spare) Held() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held || s.bytes <= 0
}

// Release frees the reserved space and reports whether there was any.
func (s *Spare) Release() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.held {
		return false
	}
	s.held = false
	return s.fs.Remove(s.path) == nil
}

// Hold reserves the space if it is not reserved yet. It returns ErrFull unless twice that much is
// free, so that other writes can continue.
func (s *Spare) Hold() error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.held || s.bytes <= 0 {
		return nil
	}

	if info, err := s.fs.Stat(s.path); err == nil && info.Size() == s.bytes {
		s.held = true
		return nil
	}

	if u, err := s.fs.GetDiskUsage(s.fs.PathDir(s.path)); err == nil && u.TotalBytes > 0 && u.AvailBytes < 2*uint64(s.bytes) {
		return fmt.Errorf("%w: %d bytes are free in %s; %d are reserved, and as many more must stay free", ErrFull, u.AvailBytes,
			s.fs.PathDir(s.path), s.bytes)
	}

	if err := s.writeLocked(); err != nil {
		if IsFull(err) {
			err = fmt.Errorf("%w: %w", ErrFull, err)
		}
		return errors.Join(fmt.Errorf("reserving %d bytes of disk space: %w", s.bytes, err), durable.Remove(s.fs, s.path))
	}

	s.held = true
	return nil
}

// writeLocked writes the file. It writes actual zeroes, because a hole would not occupy any space.
func (s *Spare) writeLocked() error {
	f, err := s.fs.Create(s.path, durable.Category)
	if err != nil {
		return err
	}
	step := make([]byte, min(spareStep, s.bytes))
	for left := s.bytes; left > 0 && err == nil; left -= int64(len(step)) {
		step = step[:min(int64(len(step)), left)]
		_, err = f.Write(step)
	}
	return errors.Join(err, f.Close())
}
