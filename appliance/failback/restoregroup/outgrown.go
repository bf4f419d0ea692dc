package restoregroup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/target/shell"
)

// fittingRemote takes a group only if no machine has used more of a disk than its volume covers.
type fittingRemote struct {
	takingRemote
	paths map[string]string // by volume
}

func (r fittingRemote) OpenSession(ctx context.Context, q replicate.SessionRequest) (replicate.Session, error) {
	head, _ := r.Head(ctx, q.Group) // the provider may hide the volumes until the group is taken
	if err := checkNotOutgrown(head.Volumes, q.Images, r.paths); err != nil {
		return replicate.Session{}, err
	}
	session, err := r.takingRemote.OpenSession(ctx, q)
	if err != nil || len(head.Volumes) > 0 {
		return session, err
	}
	return session, checkNotOutgrown(session.Volumes, q.Images, r.paths)
}

// checkNotOutgrown returns intercept.ErrImage if the content of an image ends beyond its volume.
func checkNotOutgrown(volumes []chain.VolumeState, images []chain.Image, paths map[string]string) error {
	for _, image := range images {
		i := slices.IndexFunc(volumes, func(v chain.VolumeState) bool { return v.Name == image.Name })
		if i < 0 || image.Size <= volumes[i].Size {
			continue
		}

		path := paths[image.Name]
		end, err := contentEnd(path, volumes[i].Size, image.Size)
		if err != nil {
			return fmt.Errorf("%w: reading the layout of %s: %w", intercept.ErrImage, path, err)
		}

		if end > volumes[i].Size {
			return fmt.Errorf("%w: the partitions or file systems on %s take %d bytes, but volume %s has only %d. The disk is unchanged. Keep the "+
				"machine running on it; %s", intercept.ErrImage, path, end, image.Name, volumes[i].Size,
				api.Step("or, to serve all of it as a new volume, run", "weir volume create NAME --adopt "+shell.Word(path)))
		}
	}

	return nil
}

// diskView reads a disk for package layout, with zeroes beyond its end.
type diskView struct{ file *os.File }

func (d diskView) ReadAt(p []byte, off int64) error {
	n, err := d.file.ReadAt(p, off)
	if errors.Is(err, io.EOF) {
		clear(p[n:])
		return nil
	}
	return err
}

// contentEnd returns the offset at which the partitions, file systems and logical volumes of a disk
// end, or 0 if it has none that Weir knows.
func contentEnd(path string, volumeSize, size int64) (int64, error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer file.Close()

	disk := diskView{file}
	if table, err := layout.ReadTable(disk, size); err != nil || len(table.Types) > 0 {
		return table.End, err
	}
	if end, err := luksEnd(disk, volumeSize, size); err != nil || end > 0 {
		return end, err
	}

	return layout.SystemsEnd(disk, size)
}

// luksEnd returns size if the device is encrypted with LUKS and has data beyond volumeSize, and
// otherwise 0. LUKS records no size.
func luksEnd(disk diskView, volumeSize, size int64) (int64, error) {
	b := make([]byte, 1<<20)
	if err := disk.ReadAt(b, 0); err != nil || !bytes.HasPrefix(b, []byte("LUKS\xba\xbe")) {
		return 0, err
	}
	for off := volumeSize; off < size; off += int64(len(b)) {
		if err := disk.ReadAt(b, off); err != nil || !leaf.IsZero(b) {
			return size, err
		}
	}
	return 0, nil
}
