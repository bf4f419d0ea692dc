package intercept

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/vfs"
)

const lockName = "LOCK"

// groupDir is the directory that holds a group's files, locked against other processes. It calls no
// other component, and gives them access to the damage log.
type groupDir struct {
	fs           vfs.FS
	path         string
	reserveBytes int64     // disk space that volumes must leave free
	lock         io.Closer // nil after unlock
	damage       *damageLog
	localCopy    atomic.Uint32                        // the checkpoint's LocalCopy
	hashings     *atomic.Pointer[checkpoint.Hashings] // the checkpoint's

	freeing sync.RWMutex // read-locked once for each unlinked file that is being closed
}

// lockGroupDir locks the directory dir without reading it.
func lockGroupDir(dir string, opt Options) (*groupDir, error) {
	lock, err := opt.FS.Lock(filepath.Join(dir, lockName))
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return nil, fmt.Errorf("%s: %w", dir, ErrInUse)
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s: %w", dir, ErrNotGroup)
	case err != nil:
		return nil, fmt.Errorf("group directory: %w", err)
	}

	return &groupDir{
		fs:           opt.FS,
		path:         dir,
		reserveBytes: opt.LeaveBytes,
		lock:         lock,
		damage:       newDamageLog(opt.Logger),
		hashings:     sharedHashings(checkpoint.Hashings{}),
	}, nil
}

func (dir *groupDir) unlock() {
	dir.awaitFreed()
	dir.lock.Close()
	dir.lock = nil
}

// listIfNotGroup lists a directory that is about to become a group. It returns ErrExists if the
// directory already holds one.
func (dir *groupDir) listIfNotGroup() ([]string, error) {
	names, err := dir.fs.List(dir.path)
	if err != nil {
		return nil, fmt.Errorf("group directory: %w", err)
	}
	if slices.Contains(names, checkpoint.FileName) {
		return nil, fmt.Errorf("%s holds a group: %w", dir.path, ErrExists)
	}
	return names, nil
}

// remove deletes the files in names for which doomed returns true.
func (dir *groupDir) remove(names []string, doomed func(name string) bool) error {
	for _, name := range names {
		if !doomed(name) {
			continue
		}
		if err := dir.fs.Remove(filepath.Join(dir.path, name)); err != nil {
			return fmt.Errorf("group directory: %w", err)
		}
	}
	return nil
}

// free closes the unlinked files of b in the background. The file system frees their space at the
// last close, which takes seconds for a file with many extents. If the destager waited for that,
// hosts would stall on a full log and nothing would be replicated.
func (dir *groupDir) free(b *base) {
	dir.freeing.RLock()
	go func() {
		defer dir.freeing.RUnlock()
		b.close()
	}()
}

// awaitFreed waits until all files that were passed to free are closed.
func (dir *groupDir) awaitFreed() {
	dir.freeing.Lock()
	defer dir.freeing.Unlock()
}

func isSegment(name string) bool {
	ok, _ := filepath.Match("log-*.seg", name)
	return ok
}

// DefaultLeaveBytes is the default of Options.LeaveBytes. It reserves disk space for the log, the
// checkpoint and other files without which the gateway cannot run or start.
const DefaultLeaveBytes = 16 << 20

// mirroredDisk is the file system of a gateway that may belong to a pair.
type mirroredDisk interface {
	FreeOnBoth(dir string) (int64, bool)
}

// freeOnBoth returns the free space of the fuller disk of a pair. It limits the data that the group
// can do without, so that such data does not make the secondary leave. It never refuses a write.
func (dir *groupDir) freeOnBoth() (int64, bool) {
	if disks, ok := dir.fs.(mirroredDisk); ok {
		return disks.FreeOnBoth(dir.path)
	}
	return dir.fs.Free(dir.path)
}

// lacksSpace returns the free disk space and whether it is less than n bytes.
func (dir *groupDir) lacksSpace(n int64) (free int64, short bool) {
	return dir.isBelow(n, func() (int64, bool) { return dir.fs.Free(dir.path) })
}

// eitherLacksSpace is lacksSpace for the result of freeOnBoth.
func (dir *groupDir) eitherLacksSpace(n int64) (free int64, short bool) {
	return dir.isBelow(n, dir.freeOnBoth)
}

// isBelow waits for the files that are being freed before it reports a shortage.
func (dir *groupDir) isBelow(n int64, measure func() (int64, bool)) (free int64, short bool) {
	free, ok := measure()
	if ok && free < n {
		dir.awaitFreed()
		free, ok = measure()
	}
	return free, ok && free < n
}

// checkSpace returns an ENOSPC error if the free disk space is below the reserve.
func (dir *groupDir) checkSpace() error {
	free, short := dir.lacksSpace(dir.reserveBytes)
	if !short {
		return nil
	}
	return fmt.Errorf("base: %w: %d bytes are free in %s, and volumes leave %d", syscall.ENOSPC, free, dir.path, dir.reserveBytes)
}

// volumeFilePattern matches the names of the files that the group creates for volumes.
var volumeFilePattern = regexp.MustCompile(`^((base|import|shadow-[0-9]+)-` + uuidPattern + `\.(raw|leaf|leaf\.new|device)|todo-` + uuidPattern + `-[0-9]+\.map(\.new)?)$`)

const uuidPattern = `[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}`

// inPlaceFilePattern matches the files that the group overwrites in place, which Open must reread
// from the disk. The data files of the bases are excluded: their changes since the checkpoint are
// written again from the log, and the pages that hosts read should stay cached.
var inPlaceFilePattern = regexp.MustCompile(`^(` + checkpoint.FileName + `(\.backup)?|log-[0-9]+\.seg|` + redoName + `-[01]|base-.*\.leaf|shadow-.*\.(raw|leaf))$`)
