package durable

import (
	"errors"
	"io/fs"
	"sync"

	"github.com/weirstor/weir/intercept/vfs"
)

const (
	spareRelease = 64 << 10 // bytes that are released for the first retry
	sparePage    = 4 << 10
)

// Spare is a file that reserves disk space for small writes that must succeed on a full disk. It
// releases only as much as a write needs, and takes back the rest at once, so that a program which
// is still filling the disk gets little of it. It is safe for concurrent use. A nil Spare reserves
// nothing.
type Spare struct {
	fsys  vfs.FS
	path  string
	bytes int64

	mu sync.Mutex // held while the file is resized, and while its space is lent to a write
}

// NewSpare returns a spare of the given size in the file path. It has only the space that an
// earlier process has left until Refill.
func NewSpare(fsys vfs.FS, path string, bytes int64) *Spare {
	return &Spare{fsys: fsys, path: path, bytes: bytes}
}

// Refill brings the spare to its full size, if as much again stays free. The directory of its file
// must exist.
func (s *Spare) Refill() error {
	s.mu.Lock()
	defer s.mu.Unlock()

	f, err := s.fsys.Open(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = s.fsys.Create(s.path)
	}
	if err != nil {
		return err
	}
	defer f.Close()

	size, err := f.Size()
	if err != nil || size >= s.bytes {
		return err
	}
	if free, ok := s.fsys.Free(s.path); ok && free < 2*s.bytes-size {
		return nil
	}

	regrow(f, size, s.bytes)
	return nil
}

// Retry calls write. While that fails for lack of space, Retry releases a growing part of the spare
// and calls it again.
func (s *Spare) Retry(write func() error) error {
	err := write()
	if s == nil || !vfs.IsNoSpace(err) {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	f, openErr := s.fsys.Open(s.path)
	if openErr != nil {
		return err
	}
	defer f.Close()

	before, sizeErr := f.Size()
	if sizeErr != nil {
		return err
	}

	size := before
	for step := int64(spareRelease); size > 0 && vfs.IsNoSpace(err); step *= 2 {
		smaller := max(size-step, 0)
		if f.Truncate(smaller) != nil {
			break
		}
		size = smaller
		err = write()
	}

	regrow(f, size, before)
	return err
}

// regrow extends f from size towards limit, as far as there is space.
func regrow(f vfs.File, size, limit int64) {
	for step := limit - size; size < limit && step >= sparePage; {
		if f.Allocate(size, step) == nil {
			size += step
			step = min(step, limit-size)
			continue
		}
		_ = f.Truncate(size) // a failed allocation may keep a part of the space
		step = step / 2 / sparePage * sparePage
	}
}
