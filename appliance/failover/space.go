package failover

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// newFile is a file that a failover will fill with a volume.
type newFile struct {
	owner     *failover
	volume    *rpc.VolumeState
	path      string
	allocated int64 // bytes that it already has
}

// newPlace returns the path of the disk that this attempt will write for a volume, or "".
func (f *failover) newPlace(volume string) string {
	if f.planned != nil {
		return f.planned.Places[volume]
	}
	if !f.onlyClone && slices.Contains(f.plan.Lacking, volume) {
		return f.in.Disks[volume]
	}
	return ""
}

// newFiles returns the new files of all groups, by the device number of their file system.
func (b batch) newFiles() map[uint64][]newFile {
	files := map[uint64][]newFile{}
	for _, f := range b {
		for _, v := range f.volumes() {
			var dir, file unix.Stat_t
			path := f.newPlace(v.GetName())
			if path == "" || unix.Stat(filepath.Dir(path), &dir) != nil || unix.Stat(path, &file) == nil && file.Mode&unix.S_IFMT != unix.S_IFREG {
				continue
			}
			files[dir.Dev] = append(files[dir.Dev], newFile{f, v, path, file.Blocks * 512})
		}
	}

	return files
}

// checkSpace refuses new disks that would take the space of running machines. The error matches
// target.ErrNoSpace.
func (s *Coordinator) checkSpace(ctx context.Context, b batch) error {
	for _, files := range b.newFiles() {
		space := s.space(filepath.Dir(files[0].path))
		var sizes, need int64
		for _, file := range files {
			sizes += file.volume.GetSize()
		}

		if sizes <= space.Available() { // counting the data takes longer
			continue
		}

		for _, file := range files {
			point, err := file.owner.clonePoint(ctx)
			if err != nil {
				return err
			}
			data, err := s.cluster.DataBytes(ctx, point, file.volume.GetName())
			if err != nil {
				return err
			}
			need += max(data-file.allocated, 0)
		}

		if err := space.Check("writing the new disks", need); err != nil {
			return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "nothing was changed; free that space, or choose another file system with --dir or --disk")
		}
	}

	return nil
}
