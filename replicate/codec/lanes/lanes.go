package lanes

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// PickBytes is the number of bytes that a pick spans. PickGroup is the number of positions in one
// group of PickMaxes.
const (
	PickBytes = 32
	PickGroup = 16
)

// Offsets of the words that a pick hashes after the first, and the hash multiplier.
const (
	pickMiddle = 14
	pickEnd    = PickBytes - 4
	pickFactor = 0x9e3779b1
)

// Pick hashes the first, middle and last word of b[i:i+PickBytes]. It returns 0 for zeroes.
func Pick(b []byte, i int) uint32 {
	p := (*[PickBytes]byte)(b[i:])
	x := binary.LittleEndian.Uint32(p[:]) ^ bits.RotateLeft32(binary.LittleEndian.Uint32(p[pickMiddle:]), 8)
	x = x*pickFactor ^ bits.RotateLeft32(binary.LittleEndian.Uint32(p[pickEnd:]), 16)
	return x * pickFactor
}

// PickMaxes sets dst[g] to the largest Pick among the PickGroup positions of b that start at
// g*PickGroup. b must have at least len(dst)*PickGroup+PickBytes-1 bytes.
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

// Picks fills picks with the Pick of each position of b, and fills maxes as PickMaxes does. b must
// have len(picks)+PickBytes-1 bytes, and maxes one entry for each whole group of picks.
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

// Changed returns the number of positions at which a and b differ. They must have the same length.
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

// SameWord returns the first position at which the next eight bytes of b are zero or equal those of
// a. It returns max(0, len(b)-7) if there is none. a and b must have the same length.
func SameWord(a, b []byte) int {
	for i := sameWordFast(a, b); i+8 <= len(b); {
		// If byte i+7 differs and is not zero, no word that contains it can qualify.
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

// ZlibHead returns the position of the first zlib header in b, or len(b) if there is none. It
// recognises only streams with a 32 KiB window and no dictionary (RFC 1950, section 2.2).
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

// zlibMethod is the first byte of a zlib stream with a window of 32 KiB (RFC 1950, section 2.2,
// CMF).
const zlibMethod = 0x78

// IsZlibHead reports whether two bytes are the header of a zlib stream with a 32 KiB window and no
// dictionary.
func IsZlibHead(method, flags byte) bool {
	return method == zlibMethod && (int(method)<<8|int(flags))%31 == 0 && flags&0x20 == 0
}
