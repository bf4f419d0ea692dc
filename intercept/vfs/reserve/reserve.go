package reserve

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target"
)

// Space is the state of a file system at one moment.
type Space struct {
	Path       string // the path that was measured
	Size, Free int64  // in bytes; Size is 0 if they are unknown
}

// Measure returns the space of the file system that holds path, or that will hold it once it is
// created. The space of a device is unknown, because writing to it uses no file system.
func Measure(path string) Space {
	var st unix.Stat_t
	if unix.Stat(path, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFBLK {
		return Space{Path: path}
	}

	for dir := path; ; dir = filepath.Dir(dir) {
		var fs unix.Statfs_t
		err := unix.Statfs(dir, &fs)
		if errors.Is(err, unix.ENOENT) && dir != filepath.Dir(dir) {
			continue
		}
		if err != nil || fs.Bsize <= 0 {
			return Space{Path: path}
		}
		bytes := func(blocks uint64) int64 { return int64(min(blocks, math.MaxInt64/uint64(fs.Bsize))) * int64(fs.Bsize) }
		return Space{Path: path, Size: bytes(fs.Blocks), Free: bytes(fs.Bavail)}
	}
}

// Reserve returns the bytes that repeatable work leaves free: 2% of the file system, at least 1 GiB
// and at most 64 GiB. On a file system below 3 GiB, it is a third.
func (s Space) Reserve() int64 { return min(max(s.Size/50, 1<<30), 64<<30, s.Size/3) }

// Available returns the bytes that repeatable work may still use. Unknown space is unlimited.
func (s Space) Available() int64 {
	if s.Size == 0 {
		return math.MaxInt64
	}
	return max(s.Free-s.Reserve(), 0)
}

// Check returns an error that matches target.ErrNoSpace if need more bytes are not available. The
// message begins with work, such as "the first copy of web". The caller adds what the shortage
// means for the data.
func (s Space) Check(work string, need int64) error {
	if need <= s.Available() {
		return nil
	}
	return &shortageError{s, work, need}
}

type shortageError struct {
	space Space
	work  string
	need  int64
}

func (e *shortageError) Error() string {
	size := func(n int64) string { return humanize.IBytes(uint64(n)) }
	s := e.space
	return fmt.Sprintf("%s needs %s on the file system of %s, but %s is free, and %s must stay free as a reserve; free at least %s there",
		e.work, size(e.need), s.Path, size(s.Free), size(s.Reserve()), size(e.need+s.Reserve()-s.Free))
}

func (e *shortageError) Unwrap() error { return target.ErrNoSpace }
