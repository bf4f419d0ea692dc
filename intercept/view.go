package intercept

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/firstsync"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

// View is the content of one volume at one log position. Reads beyond the volume's size at that
// position return zeroes. A View is safe for concurrent use and is valid until its epoch is
// released.
type View interface {
	ReadAt(p []byte, off int64) error
}

// view implements View on a pinned stack.
type view struct {
	pin  *pinnedPoint
	base *base
	size int64 // bytes; 0: the volume did not exist

	unsent *firstsync.Map // ranges that the provider lacks at this point, which read as zeroes; may be nil
	ahead  *prefetcher

	unknown bool // it is unknown which ranges the provider lacks, so every read fails
	failed  failedReads
}

func (v *view) ReadAt(p []byte, off int64) error {
	n := max(0, min(int64(len(p)), v.size-off))
	clear(p[n:])
	if n == 0 {
		return nil
	}
	if v.unknown {
		return &target.MediumError{Off: off, Len: n, Err: errLostMap}
	}

	v.pin.mu.RLock()
	defer v.pin.mu.RUnlock()

	if v.pin.released {
		return target.ErrClosed
	}

	p, at, began := p[:n], off, clock()
	var err error
	read := func(to int64) {
		if at < to && err == nil {
			err = v.pin.content.readOrRecover(v.pin.stack, v.base, p[at-off:to-off], at, &v.pin.pastPoint)
		}
	}

	v.unsent.Within(off, off+n, func(from, to int64) bool {
		read(from)
		clear(p[from-off : to-off])
		at = to
		return err == nil
	})

	read(off + n)
	v.ahead.read(off, len(p), began)
	if err != nil {
		v.failed.note(err)
	}
	return err
}

// pinnedPoint is a point that several views share. It consists of the layers up to the point, on
// top of the base and its shadows. Reads fail after release.
type pinnedPoint struct {
	pastPoint
	content *contentReader
	table   *table            // the volume table at the point
	pieces  map[uint32]*piece // of the epoch that ends at the point, once they are chosen; guarded by the stacks' lock

	mu       sync.RWMutex
	stack    *stack
	released bool
}

// pinLocked pins the point that ends at end, including its layers that are not destaged. The stacks
// must be locked.
func (c *contentReader) pinLocked(end ident.Seq, t *table) *pinnedPoint {
	var layers []*layer
	for _, l := range c.stacks.current.Load().layers {
		if l.end != 0 && l.end <= end {
			layers = append(layers, l)
		}
	}

	p := &pinnedPoint{
		pastPoint: pastPoint{shadows: c.shadows, end: end},
		content:   c,
		table:     t,
		stack:     c.stacks.newLocked(layers),
	}

	p.stack.view = true
	c.stacks.views[p] = struct{}{}
	return p
}

// release waits for reads in progress and unpins the point.
func (p *pinnedPoint) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.released {
		return
	}
	p.released = true
	p.content.stacks.Lock()
	delete(p.content.stacks.views, p)
	p.content.stacks.Unlock()
	p.content.stacks.unpin(p.stack)
}

// rebase drops l, which has just been destaged, from p's stack, so that its log segments can be
// reused.
func (p *pinnedPoint) rebase(l *layer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.released || len(p.stack.layers) == 0 || p.stack.layers[0] != l {
		return
	}
	old := p.stack
	p.content.stacks.Lock()
	p.stack = p.content.stacks.newLocked(old.layers[1:])
	p.stack.view = true
	p.content.stacks.Unlock()
	p.content.stacks.unpin(old)
}

// contentReader reads the content of volumes. Ranges that a layer of the stack covers come from the
// log. The rest comes from the base, or from a shadow if the base has advanced past the requested
// point. It modifies nothing.
type contentReader struct {
	log     *wal.Log
	stacks  *stacks
	shadows *shadows
	disks   atomic.Pointer[DiskReader]
}

// readScratch holds the reusable buffers for one read.
type readScratch struct {
	todo, next []target.Range
	entries    []extent.Entry
}

var readerPool = sync.Pool{New: func() any { return new(readScratch) }}

// read fills p with the content at off of b's volume, as seen through st. The caller must have
// pinned st. If at is not nil, the base is read as it was at that point.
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
		err := b.read(p[s.Off-off:s.End()-off], s.Off, at)
		if (errors.Is(err, errLeaf) || errors.Is(err, ErrGivenUp)) && c.shadows.dir.lacksContent() {
			return ErrNotKept
		}
		if err != nil {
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
