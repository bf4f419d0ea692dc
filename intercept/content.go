package intercept

import (
	"fmt"
	"sync"

	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

// contentReader reads the content of volumes. Ranges that a layer of the stack covers come from the log. The rest comes from
// the base, or from a shadow if the base has advanced past the requested point. It modifies nothing.
type contentReader struct {
	log     *wal.Log
	stacks  *stacks
	shadows *shadows
}

// readScratch holds the reusable buffers for one read.
type readScratch struct {
	todo, next []target.Range
	entries    []extent.Entry
}

var readerPool = sync.Pool{New: func() any { return new(readScratch) }}

// read fills p with the content at off of b's volume, as seen through st. The caller must have pinned st. If at is not nil, the
// base is read as it was at that point.
func (c *contentReader) read(st *stack, b *base, p []byte, off int64, at *pastPoint) error {
	r := readerPool.Get().(*readScratch)
	defer readerPool.Put(r)
	r.todo = append(r.todo[:0], target.Range{Off: off, Len: int64(len(p))})
	for i := len(st.layers) - 1; i >= 0 && len(r.todo) > 0; i-- {
		v := st.layers[i].volume(b.number)
		if v == nil {
			continue
		}
		if err := c.readLayer(r, v.get(), p, off); err != nil {
			return err
		}
	}
	for _, s := range r.todo {
		if err := b.read(p[s.Off-off:s.End()-off], s.Off, at); err != nil {
			return err
		}
	}
	return nil
}

// readLayer reads the parts of r.todo that m covers, and leaves the other parts in r.todo.
func (c *contentReader) readLayer(r *readScratch, m extent.Map, p []byte, off int64) error {
	r.next = r.next[:0]
	for _, s := range r.todo {
		at := s.Off
		r.entries = m.Append(r.entries[:0], s.Off, s.End())
		for _, e := range r.entries {
			if at < e.Off {
				r.next = append(r.next, target.Range{Off: at, Len: e.Off - at})
			}
			at = e.End()
			if err := c.readEntry(e, p[e.Off-off:at-off]); err != nil {
				return err
			}
		}
		if at < s.End() {
			r.next = append(r.next, target.Range{Off: at, Len: s.End() - at})
		}
	}
	r.todo, r.next = r.next, r.todo
	return nil
}

// readEntry fills p with the content of e.
func (c *contentReader) readEntry(e extent.Entry, p []byte) error {
	if e.Zero() {
		clear(p)
		return nil
	}
	err := c.log.ReadPayload(p, e.Pos, int64(e.Payload), int64(e.Delta))
	if err != nil {
		return &target.MediumError{Off: e.Off, Len: int64(e.Len), Err: fmt.Errorf("write log: %w", err)}
	}
	return nil
}
