package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
)

// records manages the state files of a disk: the sidecar, the marker that the disk has held a
// point, the device identity, and copies of overwritten blocks. Its Disk uses it with the work
// mutex held. It never writes to the disk itself.
type records struct {
	spec         Spec
	fs           vfs.FS
	dir          string // the node's directory for state files
	log          *slog.Logger
	markerExists bool  // the marker at markerPath is known to exist
	refusal      error // from refuseBusy
}

// store durably replaces the disk's sidecar.
func (r *records) store(side *sidecar) error { return side.store(r.fs, r.sidecarPath()) }

// removeSidecar durably removes the disk's sidecar.
func (r *records) removeSidecar() error {
	if err := durable.Remove(r.fs, r.sidecarPath()); err != nil {
		return err
	}
	return durable.SyncDir(r.fs, r.fs.PathDir(r.sidecarPath()))
}

// sidecarPath returns the path of the sidecar: next to a raw file, or in the node's directory for
// other kinds of disk.
func (r *records) sidecarPath() string {
	if r.spec.Kind == Raw {
		return r.spec.Place + ".weir"
	}
	return r.fs.PathJoin(r.dir, r.spec.ID.String()+".weir")
}

// load reads and checks the disk's sidecar. It returns nil if there is none.
func (r *records) load() (*sidecar, error) {
	side, err := loadSidecar(r.fs, r.sidecarPath())
	switch {
	case err != nil || side == nil:
		return nil, err
	case side.LetGo && side.Volume != r.spec.Volume && side.Volume.SameLineage(r.spec.Volume):
		return nil, nil // the volume was deleted and recreated by a revert, so the disk's policy decides about its content
	case side.Volume != r.spec.Volume || side.Group != r.spec.Group && side.Disk != r.spec.ID:
		return nil, fmt.Errorf("%w: its sidecar file says that it belongs to volume %s of group %s", ErrConflict, side.Volume, side.Group)
	case side.LetGo && side.Disk == r.spec.ID:
		return nil, fmt.Errorf("%w: it was detached, and belongs to whoever uses it now; to use it as a standby disk, add it again", ErrConflict)
	}

	return side, nil
}

// ErrNoFile means that the file of a disk that has held a point is missing.
var ErrNoFile = errors.New("the disk's file is gone")

// markerPath returns the path of a marker in the node's directory which records that a raw disk has
// held a point. The sidecar cannot serve that purpose: it disappears together with the disk when
// their file system is not mounted.
func (r *records) markerPath() string { return r.fs.PathJoin(r.dir, r.spec.ID.String()+".shown") }

// keepsMarker reports whether the disk has a marker. Under policy Erase, a lost sidecar must not
// lead to a second erasure.
func (r *records) keepsMarker() bool { return r.spec.Kind == Raw || r.spec.Policy == Erase }

// everHeldPoint reports whether a disk with a marker has ever held a point.
func (r *records) everHeldPoint() (bool, error) {
	if !r.keepsMarker() {
		return false, nil
	}

	_, err := r.fs.Stat(r.markerPath())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("reading the recorded state of the disk: %w", err)
	}

	r.markerExists = true
	return true, nil
}

// writeMarker writes the marker at markerPath. It must be called before the disk is marked clean.
func (r *records) writeMarker() error {
	if !r.keepsMarker() || r.markerExists {
		return nil
	}
	err := durable.WriteFile(r.fs, r.markerPath(), r.markerPath()+".tmp", []byte(r.spec.Place+"\n"))
	r.markerExists = err == nil
	return err
}

func (r *records) removeMarker() error { return durable.Remove(r.fs, r.markerPath()) }
