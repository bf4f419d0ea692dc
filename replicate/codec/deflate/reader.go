package deflate

import (
	"bytes"
	"slices"
)

// Status is the result of feeding bytes to a Reader.
type Status uint8

const (
	Open   Status = iota // the stream continues after the bytes
	Ended                // the stream ends within the bytes
	Broken               // the bytes do not continue the stream
)

// Reader parses a deflate stream incrementally and keeps the current slice, which is everything
// since the last Cut. The zero Reader is at the start of a stream. Feed only appends, so assigning
// a copy of the Reader taken since the last Cut undoes the later Feeds.
//
// Almost any bytes decode to something. Compressors never end a match that could be longer,
// however, while unrelated bytes soon decode to such a match. The Reader reports that as Broken,
// which lets callers find where a file's extent ends and which extent follows.
type Reader struct {
	content []byte // history, followed by the slice's uncompressed content
	history int
	syms    []symbol
	parts   []part // the slice's finished blocks
	phase   int    // bits of the slice's first byte that precede the slice
	lead    int    // bytes of the slice that were fed before the Cut

	rest    []byte // fed bytes that do not yet form a whole symbol or header
	bit     int    // bits of rest that are already consumed
	inBlock bool
	open    part
	codes   *codes
	stored  int // bytes remaining in a stored block
	ended   int // distance of the last symbol if it is a match shorter than maxMatch, else 0
	matches int
}

// part is the portion of one deflate block that lies in a slice.
type part struct {
	form   byte   // the block's first three bits, and flags
	bytes  int    // bytes of uncompressed content
	syms   int    // number of symbols; 0 in a stored block
	size   int    // full length of a stored block
	header []byte // of a dynamic block, after its first three bits
}

// Flags of a part's form.
const (
	formLast    = 1
	formNoHead  = 1 << 3 // the block begins before the slice
	formNoEnd   = 1 << 4 // the block ends after the slice
	formDerived = 1 << 5 // the header is derived from the symbols
	formRest    = 1 << 6 // the block holds all remaining content
)

func (p *part) blockType() byte { return p.form >> 1 & 3 }

// Content returns the uncompressed content of the slice, preceded by history bytes (at most 32 KiB)
// from before the slice. The result is valid until Cut.
func (r *Reader) Content() (content []byte, history int) { return r.content, r.history }

// Matches returns the number of matches decoded so far. Each makes it less likely that the bytes
// are unrelated to the stream.
func (r *Reader) Matches() int { return r.matches }

// Pending returns the number of trailing fed bytes that are not yet fully part of the slice.
func (r *Reader) Pending() int { return len(r.rest) }

// Cut begins the next slice.
func (r *Reader) Cut() { r.Resume(r) }

// Resume starts a new slice at the position of from, reusing r's buffers.
func (r *Reader) Resume(from *Reader) {
	content, syms, parts := append(r.content[:0], from.content[max(0, len(from.content)-windowSize):]...), r.syms[:0], r.parts[:0]
	*r = *from
	r.content, r.history, r.syms, r.parts = content, len(content), syms, parts
	r.phase, r.lead = r.bit, len(r.rest)
	r.open.form, r.open.bytes, r.open.syms = r.open.form|formNoHead, 0, 0
}

// Feed decodes the next bytes of the stream, and returns how many of them belong to it. The content
// grows by at most 1032 bytes per input byte. Feed may be called again only if it returned Open.
func (r *Reader) Feed(in []byte) (int, Status) {
	b := bitReader{slices.Concat(r.rest, in), r.bit}
	for {
		s := Ended
		if !r.inBlock {
			s = r.head(&b)
		}
		if s == Ended {
			s = r.body(&b)
		}

		switch s {
		case Broken:
			return 0, Broken
		case Open:
			r.rest, r.bit = bytes.Clone(b.in[b.at>>3:]), b.at&7
			return len(in), Open
		}

		r.parts, r.inBlock = append(r.parts, r.open), false
		if r.open.form&formLast != 0 {
			used := (b.at+7)>>3 - len(r.rest)
			r.rest, r.bit = nil, 0
			return used, Ended
		}
	}
}

// head reads a block header, or consumes nothing if the header is incomplete. The Status refers to
// the header, not the stream.
func (r *Reader) head(b *bitReader) Status {
	from := b.at

	p, sound := part{form: byte(b.take(3))}, false
	switch p.blockType() {
	case typeStored:
		b.at += -b.at & 7
		p.size = b.take(16)
		sound = p.size^b.take(16) == 0xffff
	case typeFixed:
		r.codes, sound = fixedCodes(), true
	case typeDynamic:
		again := *b
		r.codes = readCodes(b)
		for sound = r.codes != nil; again.at < b.at; {
			p.header = append(p.header, byte(again.take(min(8, b.at-again.at))))
		}
	}

	if b.overrun() {
		b.at = from
		return Open
	}

	if !sound {
		return Broken
	}

	r.open, r.inBlock, r.stored, r.ended = p, true, p.size, 0
	return Ended
}

// body continues decoding the open block. The Status refers to the block, not the stream.
func (r *Reader) body(b *bitReader) (s Status) {
	content, syms := len(r.content), len(r.syms)

	if r.open.blockType() == typeStored {
		n := min(r.stored, len(b.in)-b.at>>3)
		r.content = append(r.content, b.in[b.at>>3:][:n]...)
		if b.at, r.stored = b.at+8*n, r.stored-n; r.stored == 0 {
			s = Ended
		}
	} else {
		s = r.symbols(b)
	}

	r.open.bytes += len(r.content) - content
	r.open.syms += len(r.syms) - syms
	return s
}

// symbols implements body for a block with Huffman codes (RFC 1951, section 3.2.5).
func (r *Reader) symbols(b *bitReader) Status {
	for {
		v := b.peek()
		e := r.codes.lit.decode(v)
		s, n := int(e>>4), uint8(e&15)
		length, dist := 0, 0
		if l := s - literals - 1; l >= 0 && l < lengthCodes {
			length = minMatch + int(baseLength[l]) + int(v>>n&(1<<extraLength[l]-1))
			if n += extraLength[l]; l == lengthCodes-1 {
				length = maxMatch
			}
			e = r.codes.dist.decode(v >> n)
			n += uint8(e & 15)
			if d := e >> 4; d < distCodes {
				dist = 1 + int(baseDist[d]) + int(v>>n&(1<<extraDist[d]-1))
				n += extraDist[d]
			}
		}

		if b.at+int(n) > 8*len(b.in) {
			return Open
		}

		b.at += int(n)

		at := len(r.content)
		switch {
		case s < literals:
			r.content = append(r.content, byte(s))
			r.syms = append(r.syms, symbol{0, byte(s)})
		case s == endOfBlock:
			return Ended
		case dist == 0 || dist > at:
			return Broken
		default:
			for left := length; left > 0; left = at + length - len(r.content) {
				r.content = append(r.content, r.content[at-dist:min(at-dist+left, len(r.content))]...)
			}
			r.syms = append(r.syms, matchOf(dist, length))
			r.matches++
		}

		if r.ended > 0 && r.content[at] == r.content[at-r.ended] {
			return Broken
		}
		if r.ended = dist; length == maxMatch {
			r.ended = 0
		}
	}
}
