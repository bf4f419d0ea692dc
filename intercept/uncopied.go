package intercept

import (
	"sync"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// dirtyBlocks is the set of blocks in which a moving volume may differ from its copy. Writers add a block after writing it, and
// the copier removes it before reading it, so no write is missed. It is safe for concurrent use.
type dirtyBlocks struct {
	size int64 // volume size in bytes

	mu     sync.Mutex
	blocks roaring64.Bitmap
}

// add marks a range as dirty. It ignores a range outside the volume, because that write was rejected.
func (u *dirtyBlocks) add(off, n int64) {
	if n == 0 || target.CheckRange(off, n, u.size) != nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.blocks.AddRange(uint64(off/leaf.BlockSize), uint64(alignUp(off+n)/leaf.BlockSize))
}

// remove clears a range of whole blocks.
func (u *dirtyBlocks) remove(off, n int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.blocks.RemoveRange(uint64(off/leaf.BlockSize), uint64(alignUp(off+n)/leaf.BlockSize))
}

func (u *dirtyBlocks) bytes() int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return int64(u.blocks.GetCardinality()) * leaf.BlockSize
}

// take removes and returns the first dirty blocks at or after off, up to limit bytes.
func (u *dirtyBlocks) take(off, limit int64) (list []target.Range) {
	u.mu.Lock()
	defer u.mu.Unlock()
	first := uint64(alignUp(off) / leaf.BlockSize)
	end, it := first, u.blocks.Iterator()
	for it.AdvanceIfNeeded(first); it.HasNext() && limit > 0; limit -= leaf.BlockSize {
		block := it.Next()
		at := int64(block) * leaf.BlockSize
		if len(list) == 0 || block != end {
			list = append(list, target.Range{Off: at})
		}
		list[len(list)-1].Len += min(leaf.BlockSize, u.size-at)
		end = block + 1
	}
	u.blocks.RemoveRange(first, end)
	return list
}
