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
	"syscall"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/vfs"
)

const lockName = "LOCK"

// groupDir is where a group's files lie, locked against other processes. It calls no other part.
type groupDir struct {
	fs           vfs.FS
	path         string
	reserveBytes int64     // bytes of the disk that volumes leave free
	lock         io.Closer // nil: given up

	freeing sync.RWMutex // read-locked for each file without a name that is being closed
}

// lockGroupDir takes the folder dir; nothing is read yet.
func lockGroupDir(dir string, opt Options) (*groupDir, error) {
	lock, err := opt.FS.Lock(filepath.Join(dir, lockName))
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return nil, fmt.Errorf("%s: %w", dir, ErrInUse)
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s: %w", dir, ErrNotGroup)
	case err != nil:
		return nil, fmt.Errorf("group folder: %w", err)
	}
	return &groupDir{fs: opt.FS, path: dir, reserveBytes: opt.LeaveBytes, lock: lock}, nil
}

func (dir *groupDir) unlock() {
	dir.awaitFreed()
	dir.lock.Close()
	dir.lock = nil
}

// listIfNotGroup returns the names in a folder that is to become a group; ErrExists if it is one.
func (dir *groupDir) listIfNotGroup() ([]string, error) {
	names, err := dir.fs.List(dir.path)
	if err != nil {
		return nil, fmt.Errorf("group folder: %w", err)
	}
	if slices.Contains(names, checkpoint.FileName) {
		return nil, fmt.Errorf("%s holds a group: %w", dir.path, ErrExists)
	}
	return names, nil
}

// remove removes those of names that are doomed.
func (dir *groupDir) remove(names []string, doomed func(name string) bool) error {
	for _, name := range names {
		if !doomed(name) {
			continue
		}
		if err := dir.fs.Remove(filepath.Join(dir.path, name)); err != nil {
			return fmt.Errorf("group folder: %w", err)
		}
	}
	return nil
}

// free closes the files of b, whose names are removed, and does not wait for that. A file system gives the space back at the last close,
// which takes seconds for a file of many extents: the destager would leave hosts with a full log meanwhile, and nothing would be sent.
func (dir *groupDir) free(b *base) {
	dir.freeing.RLock()
	go func() {
		defer dir.freeing.RUnlock()
		b.close()
	}()
}

// awaitFreed returns when the disk has the space of all that free was given.
func (dir *groupDir) awaitFreed() {
	dir.freeing.Lock()
	defer dir.freeing.Unlock()
}

func isSegment(name string) bool {
	ok, _ := filepath.Match("log-*.seg", name)
	return ok
}

// defaultLeaveBytes is what volumes leave free on the disk of the group's folder unless Options say more: for the log, the checkpoint and what
// else lives there and could not go on, or start, without room.
const defaultLeaveBytes = 16 << 20

// lacksSpace reports whether the disk has less than n bytes free, and how many, once it has got back what is being freed.
func (dir *groupDir) lacksSpace(n int64) (free int64, short bool) {
	free, ok := dir.fs.Free(dir.path)
	if ok && free < n {
		dir.awaitFreed()
		free, ok = dir.fs.Free(dir.path)
	}
	return free, ok && free < n
}

// checkSpace fails when the volumes of the group have to leave the rest of the disk alone.
func (dir *groupDir) checkSpace() error {
	free, short := dir.lacksSpace(dir.reserveBytes)
	if !short {
		return nil
	}
	return fmt.Errorf("base: %w: %d bytes are free in %s, and volumes leave %d", syscall.ENOSPC, free, dir.path, dir.reserveBytes)
}

// volumeFilePattern are the names of files that the group makes for volumes.
var volumeFilePattern = regexp.MustCompile(`^((base|import|shadow-[0-9]+)-` + uuidPattern + `\.(raw|leaf|leaf\.new|device)|todo-` + uuidPattern + `-[0-9]+\.map(\.new)?)$`)

const uuidPattern = `[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}`

// inPlaceFilePattern are the names of files that the group writes in place, and a start reads anew. The bases of volumes are not among them:
// what they have since the checkpoint comes from the log, which writes it again, and the pages that hosts read stay in memory.
var inPlaceFilePattern = regexp.MustCompile(`^(` + checkpoint.FileName + `|log-[0-9]+\.seg|` + redoName + `-[01]|base-.*\.leaf|shadow-.*\.(raw|leaf))$`)
