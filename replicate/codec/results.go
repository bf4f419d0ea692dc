package codec

import "github.com/weirstor/weir/intercept/leaf"

// results is the stream of leaf blocks that the data chunks of an epoch made so far, of which the last MaxRepeat bytes can be
// copied. Encoder and decoder keep the same. It begins anew with each epoch.
//
// The decoder that checks an encoder's frame is lent the encoder's stream, which is ahead of its own by that frame. What it
// decoded of the stream has been compared by its leaves, so both contain the same.
type results struct {
	buf   []byte   // grows up to ring bytes, then is a ring
	total int64    // bytes that were ever added
	ahead int64    // by which the one that this is lent to may lag, bytes
	from  *results // lent; nil: buf contains the stream
}

// ring is how much of the stream is stored, bytes.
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

// room is the memory of the next n bytes of the stream, to be filled before take; nil where they would not lie in one piece. What
// is in it counts only after take, and stays until as many bytes as the ring contains have been taken.
func (r *results) room(n int) []byte {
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

// take adds the next n bytes to the stream that were filled into its room.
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

// ReadAt implements View, so that a cursor can look at the stream. What is not stored reads as zeroes.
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

// repeats finds leaf blocks of the stream by their leaf: a table without chains, a newer block replaces an older one.
type repeats struct {
	table []repeat
}

type repeat struct {
	leaf leaf.Leaf
	at   int64
}

const repeatEntries = 1 << 13 // twice the leaf blocks that the stream contains

func (r *repeats) reset() { clear(r.table) }

func (r *repeats) add(l leaf.Leaf, at int64) {
	if r.table == nil {
		r.table = make([]repeat, repeatEntries)
	}
	r.table[l%repeatEntries] = repeat{l, at}
}

// find returns where in the stream a block with leaf l, which is not 0, was.
func (r *repeats) find(l leaf.Leaf) (at int64, ok bool) {
	if r.table == nil {
		return 0, false
	}
	e := r.table[l%repeatEntries]
	return e.at, e.leaf == l
}
