package intercept

import (
	"fmt"
	"sync"

	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

// contentReader reads volumes: through the layers of a stack from the log, the rest from the base, or from shadows where the base has gone
// on. It changes nothing.
type contentReader struct {
	log     *wal.Log
	stacks  *stacks
	shadows *shadows
}

// readScratch is the scratch of one read.
type readScratch struct {
	todo, next []target.Range
	entries    []extent.Entry
}

var readerPool = sync.Pool{New: func() any { return new(readScratch) }}

// read fills p with the content of b's volume at off as st, which the caller has pinned, shows it.
// With at, the base is read as it was at that point.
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

// readLayer fills what m holds of r.todo and leaves the rest there.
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
