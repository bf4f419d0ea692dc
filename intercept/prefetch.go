package intercept

import (
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
)

// prefetcher issues readahead for callers that read the entries of a map in address order. It stays
// inactive until a read has waited for the disk, because readahead of cached data would cost half
// as much as reading it. It is safe for concurrent use, and a nil prefetcher does nothing.
type prefetcher struct {
	starts []int64       // start offset of each batch of entries, then the end of the last
	begun  []atomic.Bool // by batch
	fetch  func(off, end int64)
	misses vfs.MissDetector
}

func newPrefetcher(m *extent.Sealed, fetch func(off, end int64)) *prefetcher {
	if m.Len() < 2 {
		return nil
	}

	p := &prefetcher{fetch: fetch}
	i, end := 0, int64(0)
	for e := range m.All() {
		if i%vfs.PrefetchCount == 0 {
			p.starts = append(p.starts, e.Off)
		}
		i, end = i+1, e.End()
	}

	p.begun, p.starts = make([]atomic.Bool, len(p.starts)), append(p.starts, end)
	return p
}

// read records a read of n bytes at off that started at the clock reading began, and starts
// readahead if it was slow.
func (p *prefetcher) read(off int64, n int, began time.Duration) {
	if p == nil || !p.misses.Missed(n, clock()-began) {
		return
	}
	end := off + int64(n)
	next, _ := slices.BinarySearch(p.starts, end+1)
	for i := max(next-1, 0); i <= next && i < len(p.begun); i++ {
		if !p.begun[i].Swap(true) {
			p.fetch(max(p.starts[i], end), p.starts[i+1])
		}
	}
}

// prefetch starts readahead for reading [off, end) through layers, which the caller must have
// pinned.
func (c *contentReader) prefetch(layers []*layer, b *base, off, end int64, at *pastPoint) {
	if off >= end {
		return
	}

	if len(layers) == 0 {
		if b.inHole(off, end, at) { // readahead would fill the page cache with zeroes that no read uses
			b.prefetchLeaves(off, end)
		} else {
			b.prefetch(off, end)
		}
		c.shadows.prefetch(b.number, off, end, at)
		return
	}

	below := layers[:len(layers)-1]
	if v := layers[len(layers)-1].volume(b.number); v != nil {
		for _, e := range v.get().Append(nil, off, end) {
			c.prefetch(below, b, off, e.Off, at)
			c.prefetchEntry(e)
			off = e.End()
		}
	}

	c.prefetch(below, b, off, end, at)
}

func (c *contentReader) prefetchEntry(e extent.Entry) {
	if !e.Zero() {
		c.log.PrefetchPayload(int64(e.Len), e.Pos, int64(e.Payload), int64(e.Delta))
	}
}

// prefetch starts readahead for the blocks that overlap [off, end) and for their leaves.
func (b *base) prefetch(off, end int64) {
	off = off / leaf.BlockSize * leaf.BlockSize
	vfs.Prefetch(b.file, off, alignUp(end)-off)
	b.prefetchLeaves(off, end)
}

func (b *base) prefetchLeaves(off, end int64) {
	from, to := leaf.EntryOffset(off/leaf.BlockSize), leaf.EntryOffset((end-1)/leaf.BlockSize)+leaf.EntryBytes
	vfs.Prefetch(b.leafF, from, to-from)
}

// prefetch starts readahead in the shadows of a point.
func (sh *shadows) prefetch(number uint32, off, end int64, at *pastPoint) {
	sh.reading.RLock()
	defer sh.reading.RUnlock()
	for _, s := range *sh.chain.Load() {
		if b := s.file(number); b != nil && s.end >= at.end {
			b.prefetch(off, end)
		}
	}
}

// prefetching enables readahead in v along the extents of an epoch. written is the map from which
// they were built.
func (v *view) prefetching(written *extent.Sealed, extents []Extent) {
	v.ahead = newPrefetcher(written, func(off, end int64) {
		i := sort.Search(len(extents), func(i int) bool { return extents[i].Off+extents[i].Len > off })
		for ; i < len(extents) && extents[i].Off < end; i++ {
			x := extents[i]
			v.pin.content.prefetch(v.pin.stack.layers, v.base, max(x.Off, off), min(x.Off+x.Len, end, v.size), &v.pin.pastPoint)
		}
	})
}
