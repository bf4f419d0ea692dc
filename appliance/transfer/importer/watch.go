package importer

import (
	"fmt"
	"syscall"
	"time"

	"github.com/weirstor/weir/appliance/machine/blockstat"
)

// watch detects that the files of a source are written while they are read. Unlike a lease, it
// needs no right other than reading them. A nil watch does nothing.
type watch map[string]fileState

// watchedSource is a Source for which Copy fails if its files have changed.
type watchedSource struct {
	Source
	files watch
}

// unwatched returns src without its watch, and that watch.
func unwatched(src Source) (Source, watch) {
	if w, ok := src.(watchedSource); ok {
		return w.Source, w.files
	}
	return src, nil
}

// fileState changes with each write to a file. Unlike the modification time, the inode's change
// time cannot be set back. A block device has only counters, because udev changes its times.
type fileState struct {
	inode   uint64
	size    int64
	changed syscall.Timespec

	written, discarded string
}

// The precision of file times: a tick of the kernel, or 2 s where they have no fraction.
const (
	fileTimeStep       = 20 * time.Millisecond
	fileTimeStepCoarse = 2 * time.Second
)

// add begins to watch a file or block device. It ignores a path that cannot be opened, which its
// reader reports.
func (w watch) add(path string) {
	if w == nil {
		return
	}
	state, err := stateOf(path)
	if err != nil {
		return
	}

	w[path] = state

	// A write within the same step of the clock leaves the time as it is, so it must precede the
	// first read.
	step := fileTimeStep
	if state.changed.Nsec == 0 {
		step = fileTimeStepCoarse
	}
	if age := time.Since(time.Unix(state.changed.Unix())); age.Abs() < step {
		time.Sleep(step - age)
	}
}

// check returns ErrBusy if a file has been written, replaced or removed since it was opened.
func (w watch) check() error {
	for path, before := range w {
		if now, err := stateOf(path); err != nil || now != before {
			return fmt.Errorf("%w: %s has changed while it was read, so the copy would mix two states; "+
				"stop the program that writes to it", ErrBusy, path)
		}
	}
	return nil
}

func stateOf(path string) (fileState, error) {
	f, err := openRegular(path) // NFS refreshes the times when a file is opened
	if err != nil {
		return fileState{}, err
	}
	defer f.Close()

	// A write through mmap changes the time only if its page was clean, and a device counts a write
	// only when it leaves the cache. A file system that cannot sync is read-only.
	_ = f.Sync()

	info, err := f.Stat()
	if err != nil {
		return fileState{}, err
	}

	st := info.Sys().(*syscall.Stat_t)
	if !info.Mode().IsRegular() {
		counters, err := blockstat.Of(st.Rdev)
		return fileState{written: counters.Written, discarded: counters.Discarded}, err
	}
	return fileState{inode: st.Ino, size: st.Size, changed: st.Ctim}, nil
}
