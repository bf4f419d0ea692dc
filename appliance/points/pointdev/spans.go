package pointdev

import (
	"slices"
	"sync"

	"github.com/weirstor/weir/target"
)

// The NBD server looks for holes in each long read, which would cost a round trip even if the content
// is cached. For hosts, the extents of short ranges are therefore fetched in whole spans, and kept.
const (
	spanBytes = 16 << 20 // the list of a span is shorter than a long read, even if it is fragmented
	spansKept = 8
)

// spanCache holds the extents of the spans that were fetched last. The zero value is ready.
type spanCache struct {
	mu    sync.Mutex
	lists [][]target.Extent // each covers one span
}

// find returns the extents of the span at start, or nil.
func (c *spanCache) find(start int64) []target.Extent {
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, list := range c.lists {
		if list[0].Off == start {
			return list
		}
	}
	return nil
}

func (c *spanCache) add(list []target.Extent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lists = slices.Insert(c.lists[:min(len(c.lists), spansKept-1)], 0, list)
}

// cachedExtents returns the extents of a range from those of the spans that it touches.
func (d *Device) cachedExtents(off, n int64) (out []target.Extent, err error) {
	for start := off - off%spanBytes; start < off+n; start += spanBytes {
		list := d.spans.find(start)
		if list == nil {
			if list, err = d.fetchExtents(start, min(spanBytes, d.size-start)); err != nil {
				return nil, err
			}
			d.spans.add(list)
		}

		for _, x := range list {
			from, to := max(x.Off, off), min(x.Off+x.Len, off+n)
			switch last := len(out) - 1; {
			case from >= to:
			case last >= 0 && out[last].Kind == x.Kind:
				out[last].Len += to - from
			default:
				out = append(out, target.Extent{Off: from, Len: to - from, Kind: x.Kind})
			}
		}
	}
	return out, nil
}
