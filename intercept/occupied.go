package intercept

import (
	"errors"
	"io"

	"github.com/weirstor/weir/target"
)

// Occupied wraps a volume for callers that verify its stored content. Its Extents method reports every allocated range of the
// base file as data, even where the leaf table says zeroes, so that stray writes are found.
type Occupied struct{ *Volume }

// Extents describes [off, off+n).
func (o Occupied) Extents(off, n int64) ([]target.Extent, error) {
	list, err := o.Volume.Extents(off, n)
	if err != nil {
		return nil, err
	}
	var out extentList
	for _, e := range list {
		if e.Kind == target.Data {
			out.add(e.Off, e.Len, target.Data)
			continue
		}
		for at, end := e.Off, e.Off+e.Len; at < end; {
			data, err := o.base.file.NextData(at)
			if errors.Is(err, io.EOF) {
				data, err = end, nil
			}
			if err != nil {
				return nil, err
			}
			data = min(max(data, at), end)
			out.add(at, data-at, target.Hole)
			if at = data; at == end {
				break
			}
			hole, err := o.base.file.NextHole(at)
			if err != nil {
				return nil, err
			}
			hole = min(max(hole, at+1), end)
			out.add(at, hole-at, target.Data)
			at = hole
		}
	}
	return out.list, nil
}
