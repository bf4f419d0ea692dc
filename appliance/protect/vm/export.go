package vm

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/nbd/client"
)

// export is a disk on QEMU's NBD server. It implements io.ReaderAt and protect.Holes.
type export struct{ *client.Client }

// withExport runs f with the export of d at place. Its reads fail once ctx ends.
func withExport(ctx context.Context, d *protect.Disk, place client.Place, f func(export) error) error {
	c, err := client.Open(ctx, place)
	if err != nil {
		return fmt.Errorf("reading disk %s: %w", d.Name, err)
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if c.Size != d.Size {
		return errChanged
	}
	return f(export{c})
}

func (e export) ReadAt(p []byte, off int64) (int, error) {
	if err := e.Client.ReadAt(p, off); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Data asks twice about each hole. During a backup, QEMU can report a hole if the guest discards
// the range during the query. The range is in the scratch file by then, so the second answer is
// right.
func (e export) Data(_ context.Context, off, n int64) (data []target.Range, err error) {
	err = e.extents(off, n, func(r target.Range, zero bool) error {
		if !zero {
			data = append(data, r)
			return nil
		}
		return e.extents(r.Off, r.Len, func(r target.Range, zero bool) error {
			if !zero {
				data = append(data, r)
			}
			return nil
		})
	})
	return data, err
}

// extents calls visit for the parts of [off, off+n), in address order.
func (e export) extents(off, n int64, visit func(r target.Range, zero bool) error) error {
	for end := off + n; off < end; {
		extents, err := e.BlockStatus(off, end-off)
		if err != nil {
			return err
		}
		for _, x := range extents {
			if err := visit(target.Range{Off: off, Len: x.Len}, x.Flags&client.ExtentZero != 0); err != nil {
				return err
			}
			off += x.Len
		}
	}

	return nil
}

// zeroHoles zeroes the holes of [off, off+n) in the copy, and returns the rest of the range.
func zeroHoles(ctx context.Context, d *protect.Disk, e export, off, n int64) ([]target.Range, error) {
	data, err := e.Data(ctx, off, n)
	if err != nil {
		return nil, err
	}

	// Holes are rounded inwards to whole chunks, because the extents of an image may be smaller
	// than the disk's sectors.
	var rest []target.Range
	end := off + n
	for _, next := range append(slices.Clip(data), target.Range{Off: end}) {
		from := (off + protect.ChunkBytes - 1) / protect.ChunkBytes * protect.ChunkBytes
		if to := next.Off / protect.ChunkBytes * protect.ChunkBytes; to > from {
			if err := d.Zero(ctx, from, to-from); err != nil {
				return nil, err
			}
			rest, off = extend(rest, off, from), to
		}
		rest, off = extend(rest, off, next.End()), next.End()
	}

	return rest, nil
}

// extend adds [from, to) to ranges, joining it to the last one if they touch.
func extend(ranges []target.Range, from, to int64) []target.Range {
	switch last := len(ranges) - 1; {
	case from == to:
	case last >= 0 && ranges[last].End() == from:
		ranges[last].Len += to - from
	default:
		ranges = append(ranges, target.Range{Off: from, Len: to - from})
	}
	return ranges
}

// sendSmall sends what has changed in the UEFI variables, the firmware or the TPM, which are too
// small to need a bitmap.
func sendSmall(ctx context.Context, d *protect.Disk, src io.ReaderAt) error {
	piece := make([]byte, min(d.Size, api.RoundWriteMax))
	for off := int64(0); off < d.Size; off += int64(len(piece)) {
		piece = piece[:min(int64(len(piece)), d.Size-off)]
		have, err := d.Hashes(ctx, off, int64(len(piece)))
		if err == nil {
			_, err = src.ReadAt(piece, off)
		}
		if err == nil {
			_, err = d.SendDiffering(ctx, piece, off, &have)
		}
		if err != nil {
			return fmt.Errorf("copying %s: %w", d.Name, err)
		}
	}

	d.MarkCompared()
	return d.Send(ctx, src, d.Lost)
}
