package codec

import (
	"github.com/klauspost/compress/huff0"
	"github.com/klauspost/compress/s2"
)

// expandSplit decodes the split column src, which must yield n bytes. It reuses dst if that is
// large enough.
func expandSplit(dst, src []byte, n int) ([]byte, error) {
	s := splitters.get()
	defer s.release()

	total := 0
	for i := range s.streams {
		size, rest, err := takeUvarint(src)
		if err != nil {
			return nil, err
		}
		if size > uint64(s2.MaxEncodedLen(n)-total) {
			return nil, corrupt("stream of %d bytes in a split column of %d", size, n)
		}
		total += int(size)
		if s.streams[i], src, err = s.stream(s.streams[i][:0], rest, int(size)); err != nil {
			return nil, err
		}
	}

	if len(src) > 0 {
		return nil, corrupt("%d bytes after a split column", len(src))
	}
	if cap(dst) < n {
		dst = make([]byte, n)
	}
	return dst[:n], s.decodeStreams(dst[:n])
}

// stream reads the parts of a stream of size bytes.
func (s *splitter) stream(dst, src []byte, size int) (out, rest []byte, err error) {
	if cap(dst) < size+elementShort {
		dst = make([]byte, 0, size+elementShort)
	}

	for len(dst) < size {
		n := min(splitPart, size-len(dst))
		head, b, err := takeUvarint(src)
		if err != nil {
			return nil, nil, err
		}
		if head>>partBits > uint64(len(b)) {
			return nil, nil, corrupt("part of %d bytes, %d are left", head>>partBits, len(b))
		}

		part := b[:head>>partBits]
		src = b[len(part):]
		to := dst[len(dst) : len(dst)+n : len(dst)+n]
		switch method := head & (1<<partBits - 1); {
		case method == partRaw && len(part) == n:
			copy(to, part)
		case method == partByte && len(part) == 0 && len(src) > 0:
			for i := range to {
				to[i] = src[0]
			}
			src = src[1:]
		case method == partHuff:
			if err := s.huffman(to, part); err != nil {
				return nil, nil, err
			}
		default:
			return nil, nil, corrupt("part of %d bytes by method %d for %d", len(part), method, n)
		}

		dst = dst[:len(dst)+n]
	}

	return dst, src, nil
}

// huffman decodes part into to, which it must fill exactly.
func (s *splitter) huffman(to, part []byte) (err error) {
	if s.decoder, part, err = huff0.ReadTable(part, s.decoder); err != nil {
		return corrupt("Huffman table: %v", err)
	}
	out, err := s.decoder.Decoder().Decompress4X(to[:0], part)
	if err != nil || len(out) != len(to) {
		return corrupt("Huffman part of %d bytes, want %d: %v", len(out), len(to), err)
	}
	return nil
}

// decodeStreams decodes the S2 elements in s.streams into out.
func (s *splitter) decodeStreams(out []byte) error {
	tags, lits, low, high := s.streams[splitTags], s.streams[splitLits], s.streams[splitLow], s.streams[splitHigh]
	nl, no, nh := len(lits), len(low), len(high)
	lits, low, high = lits[:nl+elementShort], low[:no+elementShort], high[:nh+elementShort]
	var d, l, o, h int // position in out and in each stream
	offset := 0
	for _, tag := range tags {
		e := &elements[tag]
		n := int(e.n)
		if tag&3 == elementLiteral {
			if n == 0 {
				more := literalMore(tag)
				n = literalBytes(tag, low[o:][:more])
				o += more
			}

			if uint(n) > uint(nl-l) || n > len(out)-d || o > no {
				return corrupt("split column: a literal of %d bytes, %d are left for %d", n, nl-l, len(out)-d)
			}

			if n <= elementShort && len(out)-d >= elementShort {
				*(*[elementShort]byte)(out[d:]) = *(*[elementShort]byte)(lits[l:])
			} else {
				copy(out[d:d+n], lits[l:])
			}

			d, l = d+n, l+n
			continue
		}

		if n == 0 {
			n = int(tag>>2) + 1
			offset = int(low[o]) | int(high[h])<<8 | int(high[h+1])<<16 | int(low[o+1])<<24
			o, h = o+2, h+2
		} else {
			x := int(e.bits) | int(low[o]) | int(high[h])<<8&int(e.mask)
			o, h = o+1, h+int(e.high)
			if x != 0 || tag&3 == elementCopy {
				offset = x
			} else {
				more := repeatMore(tag, 0)
				n = repeatBytes(tag, low[o:][:more])
				o += more
			}
		}

		if o > no || h > nh || offset <= 0 || offset > d || n > len(out)-d {
			return corrupt("split column: a copy of %d bytes from %d before %d", n, offset, d)
		}

		if offset >= elementShort && n <= 64 && len(out)-d >= 64+elementShort {
			for k := 0; k < n; k += elementShort {
				*(*[elementShort]byte)(out[d+k:]) = *(*[elementShort]byte)(out[d+k-offset:])
			}
		} else {
			copyOverlapping(out, d, n, offset)
		}

		d += n
	}

	if d < len(out) || l < nl || o < no || h < nh {
		return corrupt("split column with %d bytes left of %d", nl-l+no-o+nh-h, len(out)-d)
	}
	return nil
}

// copyOverlapping copies n bytes from out[d-offset:] to out[d:]. If the ranges overlap, the pattern
// repeats, as in LZ77.
func copyOverlapping(out []byte, d, n, offset int) {
	for n > 0 {
		k := copy(out[d:d+n], out[d-offset:d])
		d, n, offset = d+k, n-k, offset+k
	}
}
