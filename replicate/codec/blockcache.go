package codec

const (
	cachedBlocks  = 2048     // 8 MiB
	cachedReadMax = 32 << 10 // a longer read bypasses the cache
)

// blockCache holds the old blocks that a job has read most recently. The comparison, the searches
// and the verification read the same blocks, and each read from a volume costs system calls and a
// checksum.
type blockCache struct {
	content []byte // a ring of cachedBlocks blocks
	keys    [cachedBlocks]blockKey
	slots   map[blockKey]int
	next    int // the slot that is replaced next
}

type blockKey struct {
	change int // index of the volume's change
	off    int64
}

// reset empties the cache and keeps its memory.
func (c *blockCache) reset() {
	clear(c.slots)
	c.next = 0
}

// view returns old, read through the cache. A Partial is returned as it is, because its blocks
// cannot be read whole.
func (c *blockCache) view(change int, old View) View {
	if _, partial := old.(Partial); partial || old == nil {
		return old
	}
	return &cachedView{cache: c, change: change, old: old}
}

// reserve frees n adjacent slots, and returns the first.
func (c *blockCache) reserve(n int) int {
	if c.content == nil {
		c.content = make([]byte, cachedBlocks*blockSize)
		c.slots = make(map[blockKey]int)
	}

	if c.next+n > cachedBlocks {
		c.next = 0
	}

	first := c.next
	for ; c.next < first+n; c.next++ {
		if key := c.keys[c.next]; c.slots[key] == c.next {
			delete(c.slots, key)
		}
	}

	return first
}

// cachedView is the old content of one volume in a blockCache. Unlike other Views, it is not safe
// for concurrent use.
type cachedView struct {
	cache  *blockCache
	change int
	old    View
}

// ReadAt implements View.
func (v *cachedView) ReadAt(p []byte, off int64) error {
	if len(p) > cachedReadMax || off < 0 {
		return v.old.ReadAt(p, off)
	}

	for len(p) > 0 {
		slot, ok := v.cache.slots[blockKey{v.change, blockFloor(off)}]
		if !ok {
			slot, ok = v.load(blockFloor(off), off+int64(len(p)))
		}
		if !ok { // the damage may lie outside the requested range
			return v.old.ReadAt(p, off)
		}
		n := copy(p, v.cache.content[slot*blockSize:][off%blockSize:blockSize])
		p, off = p[n:], off+int64(n)
	}

	return nil
}

// load reads the block at off and the missing blocks that follow it before end. It returns the slot
// of the first.
func (v *cachedView) load(off, end int64) (first int, ok bool) {
	c, n := v.cache, 1
	for at := off + blockSize; at < end; at += blockSize {
		if _, cached := c.slots[blockKey{v.change, at}]; cached {
			break
		}
		n++
	}

	first = c.reserve(n)
	if v.old.ReadAt(c.content[first*blockSize:][:n*blockSize], off) != nil {
		return 0, false
	}

	for i := range n {
		key := blockKey{v.change, off + int64(i)*blockSize}
		c.keys[first+i] = key
		c.slots[key] = first + i
	}

	return first, true
}
