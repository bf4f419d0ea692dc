package intercept

import (
	"maps"
	"slices"
	"sync"
)

// bases holds the open base of every volume that a layer, shadow or view may need, including deleted volumes. It calls no other
// component.
type bases struct {
	mu       sync.RWMutex
	byNumber map[uint32]*base
}

func newBases() *bases { return &bases{byNumber: make(map[uint32]*base)} }

// get returns the base of a volume, or nil if it has been removed.
func (bs *bases) get(number uint32) *base {
	bs.mu.RLock()
	defer bs.mu.RUnlock()
	return bs.byNumber[number]
}

func (bs *bases) all() []*base {
	bs.mu.RLock()
	defer bs.mu.RUnlock()
	return slices.Collect(maps.Values(bs.byNumber))
}

func (bs *bases) put(b *base) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	bs.byNumber[b.number] = b
}

func (bs *bases) drop(b *base) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	delete(bs.byNumber, b.number)
}

func (bs *bases) close() {
	for _, b := range bs.all() {
		b.close()
	}
}
