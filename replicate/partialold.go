package replicate

import (
	"errors"
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec"
)

const (
	pageBlocks  = 8   // blocks that are read from the machine's disk at once
	cachedPages = 256 // for each volume, while an epoch is packaged
)

// partialOld is the codec.Partial of a volume without a local copy. Of a block that the epoch overwrites, it knows the grains that
// signatures have located in the new content. Other blocks are known if the machine's disk still has them.
type partialOld struct {
	remote *PointView
	local  intercept.LeafView // nil if the gateway's old state is not the provider's
	new    intercept.View

	// These maps are indexed by block, and are filled before the encoder starts.
	leaves       map[int64]leaf.Leaf     // without local: the nonzero leaves of the written blocks
	overwritten  map[int64]*grainOffsets // nil values stand for blocks without a known grain
	compressible map[int64]bool

	mu    sync.Mutex
	pages [cachedPages]oldPage
	known map[int64]uint8 // by page: the blocks that were available when it was first read
}

// grainOffsets has for each grain of an old block its offset in the new content, or -1.
type grainOffsets [codec.BlockGrains]int64

type oldPage struct {
	number int64
	data   []byte // nil: not loaded
}

var _ codec.Partial = (*partialOld)(nil)

var errOldUnknown = errors.New("the old content is unknown")

func newPartialOld(remote *PointView, local intercept.LeafView, new intercept.View) *partialOld {
	return &partialOld{remote: remote, local: local, new: new, leaves: map[int64]leaf.Leaf{}, overwritten: map[int64]*grainOffsets{},
		compressible: map[int64]bool{}, known: map[int64]uint8{}}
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
	if err := o.local.Leaves(dst, first); err != nil || !slices.Contains(dst, leaf.Bad) {
		return err
	}
	theirs, err := o.remote.Leaves()(o.remote.ctx, first, int64(len(dst)))
	copy(dst, theirs)
	return err
}

func (o *partialOld) Known(block int64) (known uint16) {
	offsets, overwritten := o.overwritten[block]
	for i := 0; offsets != nil && i < len(offsets); i++ {
		if offsets[i] >= 0 {
			known |= 1 << i
		}
	}
	if !overwritten && o.readUnchanged(nil, block*leaf.BlockSize) == nil {
		return codec.AllGrains
	}
	return known
}

func (o *partialOld) ReadAt(p []byte, off int64) (err error) {
	for len(p) > 0 && err == nil {
		n := min(len(p), int(leaf.BlockSize-off%leaf.BlockSize))
		if offsets, ok := o.overwritten[off/leaf.BlockSize]; ok {
			n, err = o.readGrains(offsets, p[:n], int(off%leaf.BlockSize))
		} else {
			err = o.readUnchanged(p[:n], off)
		}
		p, off = p[n:], off+int64(n)
	}
	return err
}

// readGrains reads from byte at of an overwritten block, as far as the grains are adjacent in the new content.
func (o *partialOld) readGrains(offsets *grainOffsets, p []byte, at int) (n int, err error) {
	first := at / codec.GrainBytes
	if offsets == nil || offsets[first] < 0 {
		return 0, errOldUnknown
	}
	end := first + 1
	for end < len(offsets) && offsets[end] == offsets[end-1]+codec.GrainBytes {
		end++
	}
	n = min(len(p), end*codec.GrainBytes-at)
	return n, o.new.ReadAt(p[:n], offsets[first]+int64(at%codec.GrainBytes))
}

// readUnchanged reads a part of one block from the machine's disk.
func (o *partialOld) readUnchanged(p []byte, off int64) error {
	const pageBytes = pageBlocks * leaf.BlockSize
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

// loadLocked reads a page. If the machine has overwritten a block that the encoder may have used, it takes the page from the provider.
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
	if known, seen := o.known[number]; !seen {
		o.known[number] = available
	} else if known&^available != 0 {
		return o.remote.ReadAt(data, number*int64(len(data)))
	}
	return nil
}
