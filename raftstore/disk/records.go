package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/raftstore/packs/durable"
)

// records are the small files that tell of a disk: its sidecar, that it has shown a point, which device it is, and what was
// overwritten on it. They belong to a Disk, which uses them with its work locked; they never write to the disk itself.
type records struct {
	spec  Spec
	fs    vfs.FS
	dir   string // of the node
	log   *slog.Logger
	noted bool // that it has shown a point, by noteShown
}

// store makes a sidecar the disk's, durably.
func (r *records) store(side *sidecar) error { return side.store(r.fs, r.sidecarPath()) }

// sidecarPath is where the disk's sidecar is: beside a raw file, in the node's folder for everything else.
func (r *records) sidecarPath() string {
	if r.spec.Kind == Raw {
		return r.spec.Place + ".weir"
	}
	return r.fs.PathJoin(r.dir, r.spec.ID.String()+".weir")
}

// load reads what is known of the disk; nil: nothing.
func (r *records) load() (*sidecar, error) {
	side, err := loadSidecar(r.fs, r.sidecarPath())
	switch {
	case err != nil || side == nil:
		return nil, err
	case side.Volume != r.spec.Volume || side.Group != r.spec.Group && side.Disk != r.spec.ID:
		return nil, fmt.Errorf("%w: its sidecar says that it follows volume %s of group %s", ErrConflict, side.Volume, side.Group)
	case side.LetGo && side.Disk == r.spec.ID:
		return nil, fmt.Errorf("%w: it was detached, and belongs to whoever uses it now; to let it follow again, add it anew", ErrConflict)
	}
	return side, nil
}

// ErrNoFile says that the file of a disk that has shown a point is not there.
var ErrNoFile = errors.New("the disk's file is gone")

// shownPath is a file in the node's folder that says that a raw disk has shown a point. Its sidecar lies beside it, and is gone with it
// when their file system is not mounted.
func (r *records) shownPath() string { return r.fs.PathJoin(r.dir, r.spec.ID.String()+".shown") }

// shownBefore reports whether the disk has shown a point.
func (r *records) shownBefore() (bool, error) {
	if r.spec.Kind != Raw {
		return false, nil
	}
	_, err := r.fs.Stat(r.shownPath())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("what is known of the disk: %w", err)
	}
	r.noted = true
	return true, nil
}

// noteShown remembers, before the disk is called clean, that it shows a point.
func (r *records) noteShown() error {
	if r.spec.Kind != Raw || r.noted {
		return nil
	}
	err := durable.WriteFile(r.fs, r.shownPath(), r.shownPath()+".tmp", []byte(r.spec.Place+"\n"))
	r.noted = err == nil
	return err
}

func (r *records) forgetShown() error { return durable.Remove(r.fs, r.shownPath()) }
