package codec

import (
	"encoding/binary"
	"errors"
	"hash/adler32"
	"io"

	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/replicate/codec/deflate"
	"github.com/weirstor/weir/replicate/codec/lanes"
)

// Limits that decide which deflate streams are worth trying.
const (
	innerMin      = 48       // minimum compressed bytes of a stream
	innerChunk    = 4 << 20  // maximum literal bytes in all streams of a chunk
	innerInflated = 16 << 20 // maximum uncompressed bytes in all streams of a chunk
	innerTried    = 64 << 20 // maximum uncompressed bytes in all streams tried since unpacker.start
	hiddenReach   = 64 << 10 // bytes at the end of a match that are searched for the start of a hidden stream
	innerToken    = 5        // approximate bytes per copy in the uncompressed content
	innerFactor   = 5        // approximate compression ratio of the content's literals
)

// unpacker finds deflate streams in new content that recompress to exactly the same bytes.
type unpacker struct {
	matcher  *matcher // searches the uncompressed content of streams
	inflater *deflate.Inflater
	tried    int64
	work     int64 // estimated CPU time so far, in picoseconds
	scratch  []byte
	out      []match

	literals int // literal bytes in the streams of this chunk
	inflated int // uncompressed bytes in the streams of this chunk
	beyond   int // end of a stream that begins in the chunk and ends after it; -1: none
	cut      int // start of a block-aligned stream that continues past the searched range; -1: none
}

func newUnpacker(stream *results) *unpacker {
	u := &unpacker{matcher: newMatcher(stream), inflater: deflate.NewInflater()}
	u.matcher.level = engine.SearchIndex
	return u
}

// start resets the unpacker for a new job.
func (u *unpacker) start(x *index, volumes sources) {
	u.matcher.start(x, volumes)
	u.tried = 0
}

// unpack adds opInner matches for deflate streams to the matches for the chunk [a, b) of w. It
// finds streams that start outside any match, and streams of which a match covers only the
// beginning. The result is valid until the next call. stream is the position of the window's first
// byte in the results stream.
//
// Streams are decoded up to end, which may lie after the chunk. A stream that ends after b sets
// u.beyond, and one that continues past end sets u.cut. The caller then adjusts b.
func (u *unpacker) unpack(w *window, a, b, end int, matches []match, stream int64) []match {
	u.out = u.out[:0]
	u.literals, u.inflated, u.cut, u.beyond = 0, 0, -1, -1

	at := a // content before at has been handled
	for i := 0; ; i++ {
		gap := b
		if i < len(matches) {
			gap = matches[i].at
		}

		for p := at; p+innerMin <= gap; p++ {
			if p += lanes.ZlibHead(w.new[p : gap-innerMin+2]); p+innerMin > gap {
				break
			}

			n, z := u.find(w.new[:end], p)
			if z == nil {
				continue
			}

			if p+n > b {
				u.beyond = p + n
				return u.out
			}

			if u.worthUnpacking(w, p, n, z, stream) {
				u.out = append(u.out, match{at: p, n: n, op: opInner, inner: z})
			}

			p += n - 1
			at = p + 1
		}

		if i == len(matches) {
			return u.out
		}

		if m := matches[i]; m.at+m.n > at {
			if cut := at - m.at; cut > 0 { // a stream ends within the match
				m.at, m.n = at, m.n-cut
			}

			at = m.at + m.n
			if p, n, z := u.findOverhanging(w.new[:end], m); z != nil {
				if p+n > b {
					u.beyond = p + n
					return u.out
				}
				if u.worthUnpacking(w, p, p+n-at, z, stream) {
					u.out = append(appendUpTo(u.out, m, p), match{at: p, n: n, op: opInner, inner: z})
					at = p + n
					continue
				}
			}

			u.out = append(u.out, m)
		}
	}
}

// findOverhanging is like find for a stream that starts at a leaf block inside m and ends after m.
// Many streams begin with the same bytes, so a match could otherwise hide their start. It also
// returns the start of the stream. Only the last block near the end of m that has a zlib header is
// tried.
func (u *unpacker) findOverhanging(b []byte, m match) (p, n int, z *inner) {
	stop := m.at + m.n
	for p = (stop - 1) / blockSize * blockSize; p >= max(m.at, stop-hiddenReach) && p+innerMin <= len(b); p -= blockSize {
		if !isZlibHead(b, p) {
			continue
		}
		if n, z = u.find(b, p); p+n <= stop {
			return 0, 0, nil
		}
		return p, n, z
	}
	return 0, 0, nil
}

// appendUpTo appends the part of m before end, if there is one.
func appendUpTo(dst []match, m match, end int) []match {
	if m.n = end - m.at; m.n > 0 {
		dst = append(dst, m)
	}
	return dst
}

// before returns the matches that lie before u.cut, with the last one shortened if necessary.
func (u *unpacker) before(matches []match) []match {
	for i := range matches {
		if m := &matches[i]; m.at+m.n > u.cut {
			if m.n = u.cut - m.at; m.n <= 0 || m.op == opInner {
				return matches[:i]
			}
			return matches[:i+1]
		}
	}
	return matches
}

// find returns the length and content of the deflate stream at p. It returns nil unless the stream
// can be reproduced exactly.
func (u *unpacker) find(b []byte, p int) (int, *inner) {
	if isZlibHead(b, p) {
		return u.zlib(b, p)
	}
	return 0, nil
}

// isZlibHead reports whether the two bytes at p are the header of a zlib stream without a
// dictionary.
func isZlibHead(b []byte, p int) bool {
	return lanes.IsZlibHead(b[p], b[p+1])
}

// levelsOf maps the FLEVEL field of a zlib header to the possible levels, most common first (RFC
// 1950, section 2.2).
var levelsOf = [4][]int{{1}, {5, 4, 3, 2}, {6}, {9, 8, 7}}

// zlib is find for a zlib stream.
func (u *unpacker) zlib(b []byte, p int) (int, *inner) {
	body := b[p+2:]
	limit := min(MaxInnerBytes, innerInflated-u.inflated, MaxInnerRatio*len(body))
	if u.tried > innerTried || u.literals > innerChunk {
		return 0, nil
	}
	if !mayBegin(body) {
		return 0, nil
	}

	content, used, err := u.inflater.Append(u.scratch[:0], body, limit)
	u.scratch = content
	u.tried += int64(len(content))
	u.work += workInflate * int64(len(content))

	if errors.Is(err, io.ErrUnexpectedEOF) && p%blockSize == 0 {
		u.cut = p
	}

	total := 2 + used + zlibTail
	if err != nil || total < innerMin || len(body) < used+zlibTail || len(content) > MaxInnerRatio*total ||
		binary.BigEndian.Uint32(body[used:]) != adler32.Checksum(content) {
		return 0, nil
	}

	c := deflaters.Get().(*deflate.Compressor)
	defer deflaters.Put(c)

	for _, level := range levelsOf[b[p+1]>>6] {
		u.work += workDeflate * int64(len(content))
		if c.Equal(content, body[:used], nil, level) {
			return total, &inner{kind: level | innerZlib, content: append([]byte(nil), content...)}
		}
	}

	return 0, nil
}

// mayBegin reports whether b could start with a deflate block from zlib (RFC 1951, section 3.2.3).
// A stored block must have consistent lengths, and a dynamic block must have a complete code for
// its code lengths. This rejects most other data without the cost of inflating it.
func mayBegin(b []byte) bool {
	if len(b) < 16 {
		return true
	}

	bits := binary.LittleEndian.Uint64(b)
	switch bits >> 1 & 3 {
	case 0:
		return binary.LittleEndian.Uint16(b[1:]) == ^binary.LittleEndian.Uint16(b[3:])
	case 1:
		return true
	case 3:
		return false
	}

	if bits>>3&31 > 29 || bits>>8&31 > 29 {
		return false
	}

	lengths := int(bits>>13&15) + 4
	code, all := bits>>17|binary.LittleEndian.Uint64(b[8:])<<47, uint64(0)
	for range lengths {
		if n := code & 7; n > 0 {
			all += 128 >> n
		}
		code >>= 3
	}

	return all == 128
}

// worthUnpacking searches for copies in the uncompressed content of the stream z at p. It reports
// whether sending that content is likely smaller than n, the number of the stream's bytes that no
// match covers.
func (u *unpacker) worthUnpacking(w *window, p, n int, z *inner, stream int64) bool {
	v := &window{volume: w.volume, off: w.off + int64(p), new: z.content}
	u.matcher.begin(v, 0, stream+int64(p))
	u.matcher.search(v, 0, len(z.content))

	cost := len(z.content)
	for _, m := range u.matcher.out {
		cost -= m.n
	}

	u.inflated += len(z.content)
	u.literals += cost
	cost = cost/innerFactor + innerToken*(1+len(u.matcher.out))
	z.matches = append([]match(nil), u.matcher.out...)
	return cost < n
}
