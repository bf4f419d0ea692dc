package codec

import "math"

// cursorBytes is the size of a cursor's buffer.
const cursorBytes = 8 << 10

// cursor is a buffered reader for one origin: the old content of a volume, or the results stream,
// at a fixed displacement.
type cursor struct {
	from  origin
	view  View
	floor int64 // lowest usable address
	limit int64 // end of the usable addresses
	lo    int64 // address of buf[0]
	n     int   // bytes of buf that are valid
	buf   [cursorBytes]byte

	base int64 // address of the window's first byte if there were no displacement
	good int   // window offset of the end of the last match from this origin
}

// setOrigin points the cursor at another origin and discards its buffer.
func (c *cursor) setOrigin(from origin, view View, base int64) {
	c.from, c.view, c.base, c.n = from, view, base, 0
	c.floor, c.limit = 0, math.MaxInt64
}

// setResultsOrigin points the cursor into the results stream.
func (c *cursor) setResultsOrigin(from origin, r *results, base int64) {
	c.from, c.view, c.base, c.n = from, r, base, 0
	c.floor, c.limit = max(0, r.total-MaxRepeat), r.total
}

// addr is the source address of offset p in the window.
func (c *cursor) addr(p int) int64 { return c.base + int64(p) + c.from.disp }

// ahead returns content that starts at addr. The result is empty only if addr is unknown or outside
// the usable range.
func (c *cursor) ahead(addr int64) ([]byte, error) {
	if addr < c.floor || addr >= c.limit {
		return nil, nil
	}
	if addr < c.lo || addr >= c.lo+int64(c.n) {
		if err := c.load(blockFloor(addr), addr); err != nil || c.n == 0 {
			return nil, err
		}
	}
	return c.buf[addr-c.lo : c.n], nil
}

// before returns content that ends at addr. The result is empty only if the byte before addr is
// unknown or outside the usable range.
func (c *cursor) before(addr int64) ([]byte, error) {
	if addr <= c.floor || addr > c.limit {
		return nil, nil
	}
	if addr <= c.lo || addr > c.lo+int64(c.n) {
		if err := c.load(max(0, blockCeil(addr)-cursorBytes), addr-1); err != nil || c.n == 0 {
			return nil, err
		}
	}
	return c.buf[max(0, c.floor-c.lo) : addr-c.lo], nil
}

// load fills the buffer from lo on. It leaves it empty if the byte at addr is unknown.
func (c *cursor) load(lo, addr int64) error {
	buf := c.buf[:]
	if c.n == 0 && addr < lo+blockSize { // most candidates from the index are rejected after one block
		buf = buf[:blockSize]
	}

	c.n = 0
	if v, ok := c.view.(Partial); ok {
		return c.loadKnown(v, lo, addr)
	}
	if err := c.view.ReadAt(buf, lo); err != nil {
		return err
	}

	c.lo, c.n = lo, int(min(int64(len(buf)), c.limit-lo))
	return nil
}

// extend returns the length of the common prefix of new and the source content that starts at addr.
func (c *cursor) extend(new []byte, addr int64) (n int, err error) {
	for n < len(new) {
		old, err := c.ahead(addr + int64(n))
		if err != nil || len(old) == 0 {
			return n, err
		}
		k := matchForward(new[n:], old)
		n += k
		if k < len(old) {
			break
		}
	}

	return n, nil
}

// extendBack returns the length of the common suffix of new and the source content that ends at
// addr.
func (c *cursor) extendBack(new []byte, addr int64) (n int, err error) {
	for n < len(new) {
		old, err := c.before(addr - int64(n))
		if err != nil || len(old) == 0 {
			return n, err
		}
		k := matchBackward(new[:len(new)-n], old)
		n += k
		if k < len(old) {
			break
		}
	}

	return n, nil
}
