package codec

import (
	"encoding/binary"
	"errors"

	"github.com/klauspost/compress/huff0"
	"github.com/klauspost/compress/s2"
)

//lint:file-ignore SA1019 The stored and transmitted formats use S2, which its library deprecates.

// A split column is an S2 block that is split into streams of similar bytes, each of which is
// Huffman coded. This is a third faster than zstd's fastest level, with nearly the same size.
const (
	splitTags = iota // the tag byte of each element
	splitLits        // the bytes of literals
	splitLow         // low bytes of offsets, and bytes of lengths
	splitHigh        // the other bytes of offsets
	numStreams
)

// splitPart is how much of a stream is coded at a time, bytes.
const splitPart = 64 << 10

// How a part of a stream is stored.
const (
	partRaw  = 0
	partHuff = 1 // a Huffman table and four streams, RFC 8878, section 4.2
	partByte = 2 // one repeated byte

	partBits = 2 // bits of a part's header that hold the method
)

// splitter holds the buffers for splitting and reassembling a column.
type splitter struct {
	streams [numStreams][]byte
	block   []byte // the S2 block
	coder   huff0.Scratch
	decoder *huff0.Scratch
}

var splitters = newKept(func() *splitter { return &splitter{} })

// splitKept is the maximum buffer size, in bytes, of a splitter that is pooled. A frame of the
// usual size needs less.
const splitKept = 32 << 20

// release returns s to the pool, unless its buffers exceed splitKept.
func (s *splitter) release() {
	n := cap(s.block)
	for _, b := range s.streams {
		n += cap(b)
	}
	if n <= splitKept {
		splitters.put(s)
	}
}

// appendSplit appends col to dst as a split column. better selects S2's more thorough search for
// matches.
func appendSplit(dst, col []byte, better bool) []byte {
	s := splitters.get()
	defer s.release()

	if better {
		s.block = s2.EncodeBetter(s.block[:cap(s.block)], col)
	} else {
		s.block = s2.Encode(s.block[:cap(s.block)], col)
	}

	s.split()
	for _, b := range s.streams {
		dst = binary.AppendUvarint(dst, uint64(len(b)))
		for ; len(b) > 0; b = b[min(len(b), splitPart):] {
			dst = s.appendPart(dst, b[:min(len(b), splitPart)])
		}
	}

	return dst
}

// appendPart appends one part of a stream.
func (s *splitter) appendPart(dst, b []byte) []byte {
	s.coder.Reuse = huff0.ReusePolicyNone
	out, _, err := huff0.Compress4X(b, &s.coder)
	switch {
	case errors.Is(err, huff0.ErrUseRLE):
		return append(dst, partByte, b[0])
	case err != nil || len(out) >= len(b):
		dst = binary.AppendUvarint(dst, uint64(len(b))<<partBits|partRaw)
		return append(dst, b...)
	}
	dst = binary.AppendUvarint(dst, uint64(len(out))<<partBits|partHuff)
	return append(dst, out...)
}

// split splits s.block into s.streams. The block must be valid S2 output.
func (s *splitter) split() {
	_, at := binary.Uvarint(s.block)
	end := len(s.block)
	b := append(s.block, 0) // padding, because a second offset byte is read even for a near copy

	for i := range s.streams {
		if cap(s.streams[i]) < end+elementShort {
			s.streams[i] = make([]byte, end+elementShort)
		}
		s.streams[i] = s.streams[i][:end+elementShort]
	}

	tags, lits, low, high := s.streams[splitTags], s.streams[splitLits], s.streams[splitLow], s.streams[splitHigh]
	var t, l, o, h int // write position in each stream
	for at < end {
		tag := b[at]
		e := &elements[tag]
		n := int(e.n)
		tags[t] = tag

		t, at = t+1, at+1
		switch {
		case tag&3 == elementLiteral:
			if n == 0 {
				more := literalMore(tag)
				n = literalBytes(tag, b[at:at+more])
				o += copy(low[o:], b[at:at+more])
				at += more
			}

			if n <= elementShort && at+elementShort <= end {
				*(*[elementShort]byte)(lits[l:]) = *(*[elementShort]byte)(b[at:])
			} else {
				copy(lits[l:], b[at:at+n])
			}

			l, at = l+n, at+n
		case n == 0:
			low[o], low[o+1], high[h], high[h+1] = b[at], b[at+3], b[at+1], b[at+2]
			o, h, at = o+2, h+2, at+4
		default:
			low[o], high[h] = b[at], b[at+1]
			o, h, at = o+1, h+int(e.high), at+1+int(e.high)
			if tag&3 == elementCopy {
				break
			}
			if more := repeatMore(tag, low[o-1]); more > 0 {
				o += copy(low[o:], b[at:at+more])
				at += more
			}
		}
	}

	s.block = b[:end]
	s.streams = [numStreams][]byte{tags[:t], lits[:l], low[:o], high[:h]}
}
