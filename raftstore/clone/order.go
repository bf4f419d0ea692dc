package clone

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/classify"
)

// headBytes is the size of the start of a volume, which identifies its partitions or file system.
const headBytes = 1 << 20

// FillMetadata is like Fill, but copies only the data that a guest needs first: the start of the
// volume and the metadata of its file systems.
func (d *Device) FillMetadata(ctx context.Context, done func(bytes, size int64)) error {
	leave, err := d.enter(0, 0, true)
	if err != nil {
		return err
	}

	leave()
	layout, err := classify.ReadMap(padded{d}, d.spec.Size)
	if err != nil {
		return fmt.Errorf("fill %s: layout: %w", d.name, err)
	}

	f := filler{d: d, o: d.over, done: done}
	if err := f.fill(ctx, 0, min(headBytes, d.spec.Size)); err != nil {
		return fmt.Errorf("fill %s: %w", d.name, err)
	}

	for at := int64(0); at < d.spec.Size; {
		kind, end := layout.RegionAt(at)
		end = min(end, d.spec.Size)
		if kind.IsMetadata() {
			from, to := at/BlockBytes*BlockBytes, min((end+BlockBytes-1)/BlockBytes*BlockBytes, d.spec.Size)
			if err := f.fill(ctx, from, to); err != nil {
				return fmt.Errorf("fill %s: metadata at %d: %w", d.name, at, err)
			}
		}
		at = end
	}

	return d.Flush()
}

// padded wraps a Device so that bytes beyond its end read as zeroes. So do damaged ranges, which
// affects only the order of the fill.
type padded struct{ d *Device }

func (p padded) ReadAt(b []byte, off int64) error {
	n := max(0, min(int64(len(b)), p.d.spec.Size-off))
	clear(b[n:])
	if n == 0 {
		return nil
	}
	if err := p.d.ReadAt(b[:n], off); !isMediumError(err) {
		return err
	}
	clear(b)
	return nil
}
