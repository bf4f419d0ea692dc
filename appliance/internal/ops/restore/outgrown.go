package restore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/intercept"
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
		end, err := contentEnd(path, image.Size)
		if err != nil {
			return fmt.Errorf("%w: reading the layout of %s: %w", intercept.ErrImage, path, err)
		}
		if end > volumes[i].Size {
			return fmt.Errorf("%w: the partitions or file systems on %s take %d bytes, but volume %s has only %d. The disk is unchanged. "+
				"Keep the machine running on it; or, to serve all of it as a new volume, run: weir volume create NAME --adopt %s",
				intercept.ErrImage, path, end, image.Name, volumes[i].Size, shell.Word(path))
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

// contentEnd returns the offset at which the partitions, file systems and logical volumes of a disk end, or 0 if it has none that
// Weir knows.
func contentEnd(path string, size int64) (int64, error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	disk := diskView{file}
	end, err := partitionsEnd(disk, size)
	if err != nil || end > 0 {
		return end, err
	}
	for _, replay := range []bool{false, true} { // only the first lists doubtful file systems, and only the second logical volumes
		found, err := layout.Find(disk, size, replay, nil)
		if err != nil {
			return 0, err
		}
		for _, system := range found.Systems {
			system.OnVolume(0, system.Size(), func(_, off, n int64) { end = max(end, off+n) })
		}
		for _, volume := range found.Images {
			if volume.Why != "" {
				continue
			}
			for _, run := range volume.OnVolume() {
				end = max(end, run.Off+run.Len)
			}
		}
	}
	return end, nil
}

// partitionsEnd returns the end of a GPT's backup header, or of an MBR's last partition (UEFI 2.10, sections 5.3.2 and 5.2.1). It returns
// 0 for a disk without a partition table.
func partitionsEnd(disk diskView, size int64) (end int64, _ error) {
	const (
		alternateLBA  = 32
		mbrEntries    = 446
		mbrEntryBytes = 16
	)
	table, err := layout.ReadTable(disk, size)
	if err != nil || len(table.Types) == 0 {
		return 0, err
	}
	sector := int64(max(table.SectorSize, 512))
	start := make([]byte, 2*sector)
	if err := disk.ReadAt(start, 0); err != nil {
		return 0, err
	}
	if table.GPT {
		return (int64(binary.LittleEndian.Uint64(start[sector+alternateLBA:])) + 1) * sector, nil
	}
	for entry := range slices.Chunk(start[mbrEntries:][:4*mbrEntryBytes], mbrEntryBytes) {
		first, count := binary.LittleEndian.Uint32(entry[8:]), binary.LittleEndian.Uint32(entry[12:])
		if kind := entry[4]; kind != 0 {
			end = max(end, (int64(first)+int64(count))*sector)
		}
	}
	return end, nil
}
