package replicate

import (
	"errors"
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/signature"
)

const (
	pageBlocks  = 8   // blocks that are read from the machine's disk at once
	cachedPages = 256 // for each volume, while an epoch is packaged
)

// partialOld is the codec.Partial of a volume without a local copy. Of a block that the epoch
// overwrites, it knows the parts that signatures have located in the new content. Other blocks are
// known if the machine's disk still has them.
type partialOld struct {
	remote *PointView
	local  intercept.LeafView // nil if the gateway's old state is not the provider's
	new    intercept.View

	staging *stagingVolume // in a staged part: it holds some of the old blocks instead of remote

	// These maps are indexed by block, and are filled before the encoder starts.
	leaves       map[int64]leaf.Leaf // without local: the leaves of the written blocks
	overwritten  map[int64]*oldBlock // nil values stand for blocks of which nothing is known
	compressible map[int64]bool

	mu    sync.Mutex
	pages [cachedPages]oldPage
	known map[int64]uint8 // by page: the blocks that were available when some first were
}

// oldBlock locates the known parts of an overwritten block in the new content.
type oldBlock struct {
	known   uint64 // as in codec.Partial.Known
	offsets [signature.BlockGrains]int64
}

// offset returns the offset in the new content of byte at, or -1.
func (b *oldBlock) offset(at int) int64 {
	if b == nil || b.known>>(at/codec.CellBytes)&1 == 0 {
		return -1
	}
	return b.offsets[at/signature.GrainBytes] + int64(at%signature.GrainBytes)
}

type oldPage struct {
	number int64
	data   []byte // nil: not loaded
}

var _ codec.Partial = (*partialOld)(nil)

var errOldUnknown = errors.New("the old content is unknown")

func newPartialOld(remote *PointView, local intercept.LeafView, new intercept.View) *partialOld {
	return &partialOld{
		remote:       remote,
		local:        local,
		new:          new,
		leaves:       map[int64]leaf.Leaf{},
		overwritten:  map[int64]*oldBlock{},
		compressible: map[int64]bool{},
		known:        map[int64]uint8{},
	}
}

func (o *partialOld) Compressible(block int64) bool { return o.compressible[block] }

// DataFrom implements codec.Sparse.
func (o *partialOld) DataFrom(off, end int64) int64 {
	if o.local == nil {
		return off
	}
	return o.local.DataFrom(off, end)
}

func (o *partialOld) Leaves(dst []leaf.Leaf, first int64) error {
	if o.local == nil {
		for i := range dst {
			dst[i] = o.leaves[first+int64(i)]
		}
		return nil
	}

	if err := o.local.Leaves(o.remote.scheme, dst, first); err != nil || !slices.Contains(dst, leaf.Bad) {
		return err
	}

	for _, v := range o.holders() {
		theirs, err := v.Leaves()(v.ctx, first, int64(len(dst)))
		if err != nil {
			return err
		}
		for i, l := range theirs {
			if o.holder(first+int64(i)) == v {
				dst[i] = l
			}
		}
	}

	return nil
}

// holders returns the provider's volumes that have the old content.
func (o *partialOld) holders() []*PointView {
	if o.staging == nil {
		return []*PointView{o.remote}
	}
	return []*PointView{o.staging.view, o.remote}
}

// holder returns the one of holders that has a block.
func (o *partialOld) holder(block int64) *PointView {
	if o.staging != nil && o.staging.Holds(block) {
		return o.staging.view
	}
	return o.remote
}

// heldBy returns those of blocks that v has.
func (o *partialOld) heldBy(v *PointView, blocks []int64) []int64 {
	if o.staging == nil {
		return blocks
	}
	return slices.DeleteFunc(slices.Clone(blocks), func(block int64) bool { return o.holder(block) != v })
}

func (o *partialOld) Known(block int64) uint64 {
	switch b, overwritten := o.overwritten[block]; {
	case b != nil:
		return b.known
	case !overwritten && o.readUnchanged(nil, block*leaf.BlockSize) == nil:
		return codec.AllCells
	}
	return 0
}

func (o *partialOld) ReadAt(p []byte, off int64) (err error) {
	for len(p) > 0 && err == nil {
		n := min(len(p), int(leaf.BlockSize-off%leaf.BlockSize))
		if b, ok := o.overwritten[off/leaf.BlockSize]; ok {
			n, err = o.readOverwritten(b, p[:n], int(off%leaf.BlockSize))
		} else {
			err = o.readUnchanged(p[:n], off)
		}
		p, off = p[n:], off+int64(n)
	}
	return err
}

// readOverwritten reads from byte at of an overwritten block, as far as its cells are adjacent in
// the new content.
func (o *partialOld) readOverwritten(b *oldBlock, p []byte, at int) (n int, err error) {
	off := b.offset(at)
	if off < 0 {
		return 0, errOldUnknown
	}
	n = codec.CellBytes - at%codec.CellBytes
	for n < len(p) && b.offset(at+n) == off+int64(n) {
		n += codec.CellBytes
	}
	n = min(n, len(p))
	return n, o.new.ReadAt(p[:n], off)
}

// readUnchanged reads a part of one block from the machine's disk.
func (o *partialOld) readUnchanged(p []byte, off int64) error {
	const pageBytes = pageBlocks * leaf.BlockSize
	if l, written := o.leaves[off/leaf.BlockSize]; written && l == 0 && off >= 0 {
		clear(p)
		return nil
	}

	if o.local == nil || off < 0 {
		return errOldUnknown
	}

	o.mu.Lock()
	defer o.mu.Unlock()

	number := off / pageBytes
	page := &o.pages[number%cachedPages]
	if page.data == nil || page.number != number {
		data := slices.Grow(page.data[:0], pageBytes)[:pageBytes]
		page.data = nil
		if err := o.loadLocked(data, number); err != nil {
			return err
		}
		*page = oldPage{number, data}
	}

	if o.known[number]>>(off%pageBytes/leaf.BlockSize)&1 == 0 {
		return errOldUnknown
	}

	copy(p, page.data[off%pageBytes:])
	return nil
}

// loadLocked reads a page. If a block that the encoder may have used is no longer available, it
// takes the page from the provider.
func (o *partialOld) loadLocked(data []byte, number int64) error {
	found, err := o.local.ReadAvailable(data, number*pageBlocks)
	if err != nil {
		return err
	}

	var available uint8
	for i, ok := range found {
		if ok {
			available |= 1 << i
		}
	}

	known := o.known[number]
	if known&^available != 0 {
		return o.fetch(data, number*pageBlocks)
	}
	if known == 0 && available != 0 { // pages without content take no memory
		o.known[number] = available
	}
	return nil
}

// fetch reads whole blocks from the provider.
func (o *partialOld) fetch(p []byte, first int64) (err error) {
	for len(p) > 0 && err == nil {
		v, n := o.holder(first), int64(1)
		for n*leaf.BlockSize < int64(len(p)) && o.holder(first+n) == v {
			n++
		}
		err = v.ReadAt(p[:n*leaf.BlockSize], first*leaf.BlockSize)
		p, first = p[n*leaf.BlockSize:], first+n
	}
	return err
}
