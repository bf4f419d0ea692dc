package clone

import (
	"fmt"

	"github.com/weirstor/weir/target"
)

// extents describes [off, off+n) of the volume.
func (o *overlay) extents(off, n int64) ([]target.Extent, error) {
	var out []target.Extent
	for end := off + n; off < end; {
		first := uint64(off / BlockBytes)
		c, count := o.classify(first, uint64(end-1)/BlockBytes)
		stop := min(end, int64(first+count)*BlockBytes)
		list, err := o.part(c, off, stop)
		if err != nil {
			return nil, err
		}
		for _, e := range list {
			out = appendExtent(out, e)
		}
		off = stop
	}

	return out, nil
}

// part returns the extents of a range whose blocks all have class c. They come from the base for
// absent blocks, and otherwise from the data file's allocation and the checksums.
func (o *overlay) part(c class, off, end int64) ([]target.Extent, error) {
	if c == absent {
		list, err := o.base.Extents(off, end-off)
		if err != nil {
			return nil, ioError("extents", off, int(end-off), err)
		}
		return list, nil
	}

	block, err := o.nextContent(uint64(off/BlockBytes), blockCount(end))
	if err != nil {
		return nil, fmt.Errorf("%w: extents at %d: %w", target.ErrIO, off, err)
	}

	if next := min(int64(block)*BlockBytes, end); next > off {
		return []target.Extent{{
			Off:  off,
			Len:  next - off,
			Kind: target.Hole,
		}, {
			Off:  next,
			Len:  end - next,
			Kind: target.Data,
		}}, nil
	}

	return []target.Extent{{Off: off, Len: end - off, Kind: target.Data}}, nil
}

// appendExtent appends e unless it is empty, merging it with the last extent if that is of the same
// kind.
func appendExtent(list []target.Extent, e target.Extent) []target.Extent {
	if e.Len == 0 {
		return list
	}
	if last := len(list) - 1; last >= 0 && list[last].Kind == e.Kind {
		list[last].Len += e.Len
		return list
	}
	return append(list, e)
}
