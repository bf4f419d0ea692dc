package lanes

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// PickBytes is how many bytes a pick is made of, PickGroup how many positions PickMaxes takes together.
const (
	PickBytes = 32
	PickGroup = 16
)

// Where the three words lie that a pick hashes.
const (
	pickMiddle = 14
	pickEnd    = PickBytes - 4
	pickFactor = 0x9e3779b1
)

// Pick is a hash of the beginning, the middle and the end of the PickBytes bytes of b from i on; that of zeroes is 0.
func Pick(b []byte, i int) uint32 {
	p := (*[PickBytes]byte)(b[i:])
	x := binary.LittleEndian.Uint32(p[:]) ^ bits.RotateLeft32(binary.LittleEndian.Uint32(p[pickMiddle:]), 8)
	x = x*pickFactor ^ bits.RotateLeft32(binary.LittleEndian.Uint32(p[pickEnd:]), 16)
	return x * pickFactor
}

// PickMaxes fills dst: entry g is the largest Pick of the PickGroup positions of b from g*PickGroup on. b has at least
// len(dst)*PickGroup+PickBytes-1 bytes.
func PickMaxes(dst []uint32, b []byte) {
	done := pickMaxesFast(dst, b)
	for g := done; g < len(dst); g++ {
		v := uint32(0)
		for i := g * PickGroup; i < (g+1)*PickGroup; i++ {
			v = max(v, Pick(b, i))
		}
		dst[g] = v
	}
}

// Picks fills picks with the Pick of each position of b, and maxes as PickMaxes does. b has len(picks)+PickBytes-1 bytes, and maxes
// an entry for each whole PickGroup of them.
func Picks(picks, maxes []uint32, b []byte) {
	i := picksFast(picks, maxes, b) * PickGroup
	for ; i < len(picks); i++ {
		picks[i] = Pick(b, i)
		if g := i / PickGroup; g < len(maxes) {
			if i%PickGroup == 0 {
				maxes[g] = 0
			}
			maxes[g] = max(maxes[g], picks[i])
		}
	}
}

// Changed is the number of positions at which a and b, of the same length, differ.
func Changed(a, b []byte) int {
	i := changedStart(a, b)
	n := changedFast(a[:i], b[:i])
	for ; i+8 <= len(a); i += 8 {
		if x := binary.LittleEndian.Uint64(a[i:]) ^ binary.LittleEndian.Uint64(b[i:]); x != 0 {
			x |= x >> 4
			x |= x >> 2
			x |= x >> 1
			n += bits.OnesCount64(x & 0x0101010101010101)
		}
	}
	for ; i < len(a); i++ {
		if a[i] != b[i] {
			n++
		}
	}
	return n
}

// SameWord is the first position from which on eight bytes of a and b, of the same length, are equal, or eight bytes of b
// are zero; len(b)-7, or 0 if that is less, if there is none.
func SameWord(a, b []byte) int {
	for i := sameWordFast(a, b); i+8 <= len(b); {
		// Neither can contain the byte at i+7 when it differs and is not zero.
		if b[i+7] != 0 && a[i+7] != b[i+7] {
			i += 8
			continue
		}
		x := binary.LittleEndian.Uint64(b[i:])
		if x == 0 || x == binary.LittleEndian.Uint64(a[i:]) {
			return i
		}
		i++
	}
	return max(0, len(b)-7)
}

// ZlibHead is the first position in b at which the header of a zlib stream with a window of 32 KiB and without a dictionary begins (RFC
// 1950, section 2.2); len(b) if there is none.
func ZlibHead(b []byte) int {
	for i := zlibHeadFast(b); i+1 < len(b); i++ {
		k := bytes.IndexByte(b[i:len(b)-1], zlibMethod)
		if k < 0 {
			break
		}
		i += k
		if IsZlibHead(b[i], b[i+1]) {
			return i
		}
	}
	return len(b)
}

// zlibMethod begins a zlib stream with a window of 32 KiB (RFC 1950, section 2.2, CMF).
const zlibMethod = 0x78

// IsZlibHead reports whether two bytes are such a header.
func IsZlibHead(method, flags byte) bool {
	return method == zlibMethod && (int(method)<<8|int(flags))%31 == 0 && flags&0x20 == 0
}
