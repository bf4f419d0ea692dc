package vmrestore

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/digitalocean/go-libvirt"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
)

// Saving says how a failback keeps the data that it overwrites.
type Saving struct {
	ID       string // part of the names of the files with unsent writes
	KeyFile  string // has the passphrase
	Fallback string // the directory, if the host has none for images
}

// directory returns the directory for the saved data of a disk. It need not exist yet.
func (s Saving) directory(ctx context.Context, j *job, d *disk) (dir string, err error) {
	switch {
	case j.target.Directory != "":
		dir = filepath.Clean(j.target.Directory)
	case d.isPlainFile():
		dir = filepath.Dir(d.storage.Path)
	default:
		err = j.target.withLibvirt(ctx, func(l *libvirt.Libvirt) error {
			if dir, _ = j.directory(l); dir == "" || mayWrite(dir) != nil {
				dir = s.Fallback
			}
			return nil
		})
	}

	if err != nil {
		return "", err
	}

	if err := mayWrite(existingParent(dir + "/")); err != nil {
		return "", api.Advise(fmt.Errorf("%w: the gateway cannot save the blocks of disk %s in %s: %w", api.ErrConflict, d.Name, dir, err),
			"run the failback at this gateway with --dir and another directory")
	}

	return dir, nil
}

// InspectFailback is like Inspect, and also checks the directories and the space for the saved
// data. It assumes that the images hold the point base.
func InspectFailback(ctx context.Context, t Target, p Point, base *rpc.Point, s Saving) (Plan, error) {
	j := &job{target: t, point: p, preview: true}
	defer j.close()

	if err := j.inspect(ctx); err != nil {
		return Plan{}, err
	}

	for _, d := range j.disks {
		if d.action == api.RestoreCreate {
			continue
		}

		dir, err := s.directory(ctx, j, d)
		if err != nil {
			return Plan{}, err
		}

		j.Space[dir] += j.estimateSaved(ctx, d, base)
		j.note("the overwritten blocks are saved in %s", dir)
		if vm.Encryption(d.element) != nil {
			j.note("the unsent writes of encrypted disks are encrypted with the passphrase in %s", s.KeyFile)
		}
	}

	_, err := CheckTogether(j.Plan)
	return j.Plan, err
}

// estimateSaved returns the size of the data that has changed since base, or 0 if that is not
// known.
func (j *job) estimateSaved(ctx context.Context, d *disk, base *rpc.Point) int64 {
	source, err := blocksync.NewSource(j.point.Conn, j.point.ID, d.Volume, nil)
	if err != nil || base.GetEnd() == j.point.ID.GetEnd() {
		return 0
	}
	changed, _ := source.BytesChangedSince(ctx, base) // the copy checks the space again, long before a machine stops
	var st unix.Stat_t
	if d.isFile() && len(d.chain.Backing) == 0 && unix.Stat(d.storage.Path, &st) == nil {
		return min(changed, st.Blocks*512)
	}
	return changed
}
