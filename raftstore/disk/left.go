package disk

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

// Left describes the disk of a volume that a node has most recently detached at a recovery point.
// The cluster forgets a detached disk, so this is how the destination of a cutover finds its disks.
// See docs/dev/formats/store.md.
type Left struct {
	ID    ident.UUID  `json:"id"`
	Kind  Kind        `json:"kind"`
	Place string      `json:"place"`
	Point ident.Point `json:"point"`
	Time  time.Time   `json:"time"`

	Filled bool `json:"filled,omitempty"` // it was not a standby disk: the clone of a cutover has filled it
}

const leftBytesMax = 64 << 10

func leftPath(fsys vfs.FS, dir string, v ident.VolumeID) string {
	return fsys.PathJoin(dir, v.String()+".left")
}

// storeLeft records a disk that is being detached, if it holds exactly one point.
func (r *records) storeLeft(side *sidecar) error {
	if side.Phase != phaseClean || side.From.Point.IsZero() {
		return nil
	}

	// The machine of an instant cutover runs on the clone's disk, and not on a standby disk.
	if was, _ := ReadLeft(r.fs, r.dir, r.spec.Volume); was.Filled && was.Point == side.From.Point {
		return nil
	}

	return WriteLeft(r.fs, r.dir, r.spec.Volume, Left{
		ID:    r.spec.ID,
		Kind:  r.spec.Kind,
		Place: r.spec.Place,
		Point: side.From.Point,
		Time:  time.Now().UTC(),
	})
}

// WriteLeft durably replaces the record of a volume in a node's directory for state files.
func WriteLeft(fsys vfs.FS, dir string, v ident.VolumeID, l Left) error {
	b, err := json.Marshal(l)
	if err != nil {
		return err
	}
	path := leftPath(fsys, dir, v)
	return durable.WriteFile(fsys, path, path+"."+l.ID.String()+".tmp", b)
}

// ReadLeft returns the record of a volume from a node's directory for state files, or the zero Left
// if there is none.
func ReadLeft(fsys vfs.FS, dir string, v ident.VolumeID) (l Left, err error) {
	b, err := durable.ReadFile(fsys, leftPath(fsys, dir, v), leftBytesMax)
	if err == nil {
		err = json.Unmarshal(b, &l)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Left{}, fmt.Errorf("record of the detached disk of volume %s: %w", v, err)
	}
	return l, nil
}
