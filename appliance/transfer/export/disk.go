package export

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/diskimage"
	"github.com/weirstor/weir/intercept/vfs"
)

const (
	// edgeBytes at each end of a disk hold its boot sector, both partition tables, and the labels
	// of file systems and arrays that use the whole disk.
	edgeBytes = 1 << 20
	// compareBytes is the unit in which a disk is compared and overwritten.
	compareBytes = 256 << 10
)

// Disk is an existing disk that a volume will overwrite. It is open exclusively, so it is not
// mounted and cannot be.
type Disk struct {
	Volume string
	Size   int64 // of the disk

	path    string
	file    vfs.File
	size    int64   // of the volume
	next    int64   // the volume is written up to here, apart from the edges
	edges   []piece // the content that is held back
	written int64
	buf     []byte
}

type piece struct {
	off  int64
	data []byte
}

// OpenDisk opens a block device or a raw image for a volume with the given size and sector size. It
// writes nothing.
func OpenDisk(path, volume string, size int64, sector int) (*Disk, error) {
	file, err := vfs.OS{}.Claim(path)
	if errors.Is(err, vfs.ErrLocked) {
		return nil, api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err),
			"unmount its file systems, and release it with swapoff, vgchange --activate n, or mdadm --stop")
	} else if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	d := &Disk{Volume: volume, path: path, file: file, size: size, buf: make([]byte, compareBytes)}
	if err := d.check(sector); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %s cannot hold volume %s: %w", api.ErrInvalid, path, volume, err), file.Close())
	}
	return d, nil
}

func (d *Disk) check(sector int) error {
	f, err := os.Open(d.path)
	if err != nil {
		return err
	}
	defer f.Close()

	d.Size, err = f.Seek(0, io.SeekEnd)
	if err != nil || d.Size < d.size {
		return cmp.Or(err, fmt.Errorf("it has %d bytes, and needs %d", d.Size, d.size))
	}

	if own, err := unix.IoctlGetUint32(int(f.Fd()), unix.BLKSSZGET); err == nil {
		if int(own) != sector {
			return fmt.Errorf("it has sectors of %d bytes, and the partitions need sectors of %d", own, sector)
		}
		return nil
	}

	head, tail := make([]byte, diskimage.Sector), make([]byte, diskimage.Sector)
	_, err1 := f.ReadAt(head, 0)
	_, err2 := f.ReadAt(tail, d.Size-diskimage.Sector)

	if format := diskimage.Of(head, tail); format != nil {
		return fmt.Errorf("it is not a raw disk, but %s", format.Name)
	}
	return cmp.Or(err1, err2)
}

// Close releases the disk.
func (d *Disk) Close() error { return d.file.Close() }

// Overwrite writes the volumes of a point to the disks, and returns the number of bytes that
// differed. With salvage, it writes zeroes in place of lost blocks.
//
// It erases the edges of all disks first, and writes them only after all other content is verified
// and durable. An interruption therefore leaves no half-written disk that could boot or be mounted.
// A second call writes only what is still missing.
func Overwrite(ctx context.Context, c Client, group, point string, disks []*Disk, salvage bool, progress func(api.Progress)) (written int64, lost api.VolumeRanges, _ error) {
	copyContent := func(d *Disk) error {
		sink := diskSink{ctx, d}
		if !salvage {
			return Point(ctx, c, group, point, d.Volume, sink, progress)
		}
		list, err := SalvagePoint(ctx, c, group, point, d.Volume, sink, progress)
		for _, r := range list {
			lost = lost.Append(d.Volume, api.Range{Off: r.Off, Len: r.Len})
		}
		return err
	}

	for _, step := range []func(*Disk) error{(*Disk).eraseEdges, copyContent, (*Disk).writeEdges} {
		for _, d := range disks {
			if err := step(d); err != nil {
				return 0, nil, fmt.Errorf("restoring %s: %w", d.path, err)
			}
			if err := d.file.Datasync(); err != nil {
				return 0, nil, fmt.Errorf("restoring %s: %w", d.path, err)
			}
		}
	}

	for _, d := range disks {
		written += d.written
	}

	return written, lost, nil
}

// eraseEdges also erases the end of a disk that is larger than the volume, where firmware would
// find an old partition table.
func (d *Disk) eraseEdges() error {
	n := min(edgeBytes, d.size)
	for _, off := range []int64{0, d.size - n, d.Size - n} {
		if _, err := d.file.WriteAt(make([]byte, n), off); err != nil {
			return err
		}
	}
	return nil
}

// writeEdges writes the first sectors last, once the others are durable.
func (d *Disk) writeEdges() error {
	for i := len(d.edges) - 1; i >= 0; i-- {
		if i == 0 {
			if err := d.file.Datasync(); err != nil {
				return err
			}
		}
		if err := d.replace(d.edges[i]); err != nil {
			return err
		}
	}
	return nil
}

// replace writes a piece unless the disk has it.
func (d *Disk) replace(p piece) error {
	have := d.buf[:len(p.data)]
	if _, err := d.file.ReadAt(have, p.off); err == nil && bytes.Equal(have, p.data) { // a write may repair an unreadable sector
		return nil
	}
	d.written += int64(len(p.data))
	_, err := d.file.WriteAt(p.data, p.off)
	return err
}

// diskSink is the Sink for a Disk. Unlike a new file, the disk must also be zeroed between the
// pieces of content.
type diskSink struct {
	ctx context.Context
	*Disk
}

func (s diskSink) WriteAt(p []byte, off int64) (int, error) {
	err := s.Finish(off)
	for rest := p; err == nil && len(rest) > 0; rest = rest[min(len(rest), compareBytes):] {
		err = s.append(rest[:min(len(rest), compareBytes)])
	}
	return len(p), err
}

func (s diskSink) Finish(end int64) (err error) {
	for err == nil && s.next < end {
		err = cmp.Or(s.append(zeroes[:min(end-s.next, compareBytes)]), s.ctx.Err())
	}
	return err
}

func (d *Disk) append(data []byte) error {
	p := piece{d.next, data}
	d.next += int64(len(data))
	if p.off >= edgeBytes && d.next <= d.size-edgeBytes {
		return d.replace(p)
	}
	d.edges = append(d.edges, piece{p.off, bytes.Clone(data)})
	return nil
}
