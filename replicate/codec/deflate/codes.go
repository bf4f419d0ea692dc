package deflate

import (
	"encoding/binary"
	"sync"
)

// bitReader reads bits, least significant first. Reads past the end yield zeroes.
type bitReader struct {
	in []byte
	at int // position in bits
}

// peek returns at least the next 57 bits, without consuming them.
func (b *bitReader) peek() uint64 {
	if i := b.at >> 3; i+8 <= len(b.in) {
		return binary.LittleEndian.Uint64(b.in[i:]) >> (b.at & 7)
	}
	var last [8]byte
	copy(last[:], b.in[min(b.at>>3, len(b.in)):])
	return binary.LittleEndian.Uint64(last[:]) >> (b.at & 7)
}

func (b *bitReader) take(n int) int {
	v := b.peek() & (1<<n - 1)
	b.at += n
	return int(v)
}

// overrun reports whether bits past the end of the input were consumed.
func (b *bitReader) overrun() bool { return b.at > 8*len(b.in) }

// quickBits is the maximum length of a code that is decoded with a single table lookup.
const quickBits = 10

// alphabet is a Huffman code for reading and writing.
type alphabet struct {
	codes  [litCodes + 2]symbolCode
	quick  [1 << quickBits]uint16 // symbol<<4 | length; 0: the code is longer
	count  [maxBits + 1]uint16    // number of codes of each length
	sorted [litCodes + 2]uint16   // symbols in the order of their codes
}

// set builds the code from the code lengths (RFC 1951, section 3.2.2). It reports whether the code
// is complete or has at most one symbol.
func (a *alphabet) set(lengths []symbolCode) bool {
	space, used := 0, 0
	for _, c := range lengths {
		if c.len > 0 {
			a.count[c.len]++
			space, used = space+1<<(maxBits-c.len), used+1
		}
	}

	if space != 1<<maxBits && used > 1 {
		return false
	}

	codes := a.codes[:copy(a.codes[:], lengths)]
	assign(codes, a.count)
	var next [maxBits + 1]uint16
	for l := 1; l < maxBits; l++ {
		next[l+1] = next[l] + a.count[l]
	}

	for s, c := range codes {
		if c.len == 0 {
			continue
		}
		a.sorted[next[c.len]] = uint16(s)
		next[c.len]++
		for i := int(c.code); c.len <= quickBits && i < len(a.quick); i += 1 << c.len {
			a.quick[i] = uint16(s)<<4 | c.len
		}
	}

	return true
}

// noSymbol marks an invalid code. It is larger than any symbol.
const noSymbol = 1 << 9

// decode decodes the symbol in the low bits of v, and returns symbol<<4 | code length.
func (a *alphabet) decode(v uint64) uint16 {
	if e := a.quick[v%(1<<quickBits)]; e != 0 {
		return e
	}
	return a.decodeLong(v)
}

func (a *alphabet) decodeLong(v uint64) uint16 {
	rank, shorter := 0, 0 // rank among the codes of this length; number of shorter codes
	for l := uint16(1); l <= maxBits; l++ {
		rank, v = rank<<1|int(v&1), v>>1
		n := int(a.count[l])
		if rank < n {
			return a.sorted[shorter+rank]<<4 | l
		}
		rank, shorter = rank-n, shorter+n
	}
	return noSymbol<<4 | maxBits
}

// codes holds the Huffman codes of one block. It is immutable once built.
type codes struct{ lit, dist alphabet }

var fixedCodes = sync.OnceValue(func() *codes {
	c := new(codes)
	c.lit.set(fixedLit[:])
	c.dist.set(append(fixedDist[:], symbolCode{len: 5}, symbolCode{len: 5})) // two unused symbols complete the code
	return c
})

// readCodes reads the header of a dynamic block after its first three bits (RFC 1951, section
// 3.2.7). It returns nil if the header is invalid.
func readCodes(b *bitReader) *codes {
	lits, dists, told := b.take(5)+literals+1, b.take(5)+1, b.take(4)+4
	var short [blCodes]symbolCode
	for _, s := range blOrder[:told] {
		short[s].len = uint16(b.take(3))
	}

	var bl alphabet
	if lits > litCodes || dists > distCodes || !bl.set(short[:]) {
		return nil
	}

	var lengths [litCodes + distCodes]symbolCode
	for i := 0; i < lits+dists; {
		e := bl.decode(b.peek())
		b.at += int(e & 15)

		l, times := e>>4, 1
		switch {
		case l < repeat3to6:
		case l == repeat3to6 && i > 0:
			l, times = lengths[i-1].len, 3+b.take(2)
		case l == repeatZero3:
			l, times = 0, 3+b.take(3)
		case l == repeatZero11:
			l, times = 0, 11+b.take(7)
		default:
			return nil
		}

		if i+times > lits+dists {
			return nil
		}

		for range times {
			lengths[i].len = l
			i++
		}
	}

	c := new(codes)
	if lengths[endOfBlock].len == 0 || !c.lit.set(lengths[:lits]) || !c.dist.set(lengths[lits:lits+dists]) {
		return nil
	}
	return c
}
