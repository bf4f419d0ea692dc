package codec

import "github.com/weirstor/weir/intercept/leaf"

// results is the results stream: the leaf blocks that the data chunks of an epoch have produced so
// far. Its last MaxRepeat bytes can be the source of copies. Encoder and decoder build identical
// streams, starting empty with each epoch.
//
// The decoder that verifies an encoder's frame reads the encoder's stream instead of storing its
// own. The encoder's stream is ahead by that frame. The part already decoded has been verified by
// its leaves, so both streams have the same content.
type results struct {
	buf   []byte   // grows up to ring bytes, then is a ring
	total int64    // total bytes added
	ahead int64    // extra bytes kept for a verifying decoder that lags behind
	from  *results // the encoder's stream, when verifying; nil: buf holds the stream
}

// ring returns the number of bytes of the stream that are retained.
func (r *results) ring() int64 { return MaxRepeat + r.ahead }

func (r *results) reset() { r.buf, r.total, r.from = r.buf[:0], 0, nil }

// add appends leaf blocks to the stream; not more than MaxRepeat bytes at a time.
func (r *results) add(b []byte) {
	if r.from != nil {
		r.total += int64(len(b))
		return
	}

	ring := int(r.ring())
	for len(b) > 0 {
		var n int
		if len(r.buf) < ring {
			n = min(len(b), ring-len(r.buf))
			if cap(r.buf)-len(r.buf) < n {
				r.buf = append(make([]byte, 0, min(ring, max(2*cap(r.buf), len(r.buf)+n))), r.buf...)
			}
			r.buf = append(r.buf, b[:n]...)
		} else {
			n = copy(r.buf[r.total%r.ring():], b)
		}

		r.total += int64(n)
		b = b[n:]
	}
}

// nextBuffer returns the buffer for the next n bytes of the stream, or nil if they would not be
// contiguous. The caller fills the buffer and then calls take to add it to the stream. The content
// stays valid until the ring wraps around to it.
func (r *results) nextBuffer(n int) []byte {
	ring := int(r.ring())
	at := len(r.buf)
	if at == ring {
		at = int(r.total % r.ring())
	}
	if r.from != nil || at+n > ring {
		return nil
	}
	if cap(r.buf) < at+n {
		r.buf = append(make([]byte, 0, min(ring, max(2*cap(r.buf), at+n))), r.buf...)
	}
	return r.buf[at : at+n]
}

// take adds to the stream the next n bytes, which the caller has written to the buffer from
// nextBuffer.
func (r *results) take(n int) {
	if end := len(r.buf) + n; end <= int(r.ring()) {
		r.buf = r.buf[:end]
	}
	r.total += int64(n)
}

// has reports whether n bytes at position at of the stream are still there.
func (r *results) has(at, n int64) bool {
	return at >= 0 && n >= 0 && at >= r.total-MaxRepeat && at+n <= r.total
}

// ReadAt implements View, so that a cursor can read the stream. Bytes that are not retained read as
// zeroes.
func (r *results) ReadAt(p []byte, at int64) error {
	if r.from != nil {
		return r.from.ReadAt(p, at)
	}

	ring := r.ring()
	for len(p) > 0 {
		n := min(int64(len(p)), ring-at%ring)
		switch {
		case at >= r.total:
			clear(p)
			return nil
		case at < r.total-ring:
			n = min(n, r.total-ring-at)
			clear(p[:n])
		default:
			n = min(n, r.total-at)
			copy(p[:n], r.buf[at%ring:])
		}

		p, at = p[n:], at+n
	}

	return nil
}

// repeats finds leaf blocks in the results stream by their leaf. It is a direct-mapped table: on a
// collision, the newer block replaces the older.
type repeats struct {
	table []repeat
}

type repeat struct {
	leaf leaf.Leaf
	at   int64
}

const repeatEntries = 1 << 13 // twice the number of leaf blocks in MaxRepeat

func (r *repeats) reset() { clear(r.table) }

func (r *repeats) add(l leaf.Leaf, at int64) {
	if r.table == nil {
		r.table = make([]repeat, repeatEntries)
	}
	r.table[l%repeatEntries] = repeat{l, at}
}

// find returns the stream position of a block with leaf l, which must not be 0.
func (r *repeats) find(l leaf.Leaf) (at int64, ok bool) {
	if r.table == nil {
		return 0, false
	}
	e := r.table[l%repeatEntries]
	return e.at, e.leaf == l
}
