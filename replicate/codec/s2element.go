package codec

// elementShort is the fixed size of the fast path for copying a literal or a match; most are no
// longer. Stream buffers have this much slack after their end.
const elementShort = 16

// Kinds of elements of an S2 block: bits 0 and 1 of the tag.
const (
	elementLiteral = 0
	elementNear    = 1
	elementCopy    = 2
	elementFar     = 3
)

// element holds the decoded fields of an S2 tag byte.
type element struct {
	bits uint16 // offset bits stored in the tag
	mask uint16 // mask for the offset bits in the second offset byte
	n    uint8  // length of the literal or copy; 0 for a long literal or a far copy
	high uint8  // bytes that the element has in the splitHigh stream
}

// elements is the lookup table for tag bytes.
var elements = func() (list [256]element) {
	for tag := range list {
		e := &list[tag]
		switch field := tag >> 2; tag & 3 {
		case elementLiteral:
			if field < 60 {
				e.n = uint8(field + 1)
			}
		case elementNear:
			e.n, e.bits = uint8(4+field&7), uint16(tag&0xe0)<<3
		case elementCopy:
			e.n, e.high, e.mask = uint8(1+field), 1, 0xff00
		}
	}

	return list
}()

// literalMore returns the number of length bytes that follow the tag of a literal.
func literalMore(tag byte) int { return max(0, int(tag>>2)-59) }

// literalBytes returns the length of a literal. more holds the length bytes after its tag.
func literalBytes(tag byte, more []byte) (n int) {
	if len(more) == 0 {
		return int(tag>>2) + 1
	}
	for i, c := range more {
		n |= int(c) << (8 * i)
	}
	return n + 1
}

// repeatMore returns the number of length bytes after the tag and offset byte of a near copy. Only
// a repeat of the previous offset has any.
func repeatMore(tag, offset byte) int {
	if offset|tag>>5 != 0 {
		return 0
	}
	return max(0, int(tag>>2&7)-4)
}

// repeatBytes returns the length of a copy that repeats the previous offset. more holds the length
// bytes after its tag and offset byte.
func repeatBytes(tag byte, more []byte) (n int) {
	for i, c := range more {
		n |= int(c) << (8 * i)
	}

	switch len(more) {
	case 0:
		return 4 + int(tag>>2&7)
	case 1:
		return n + 4 + 4
	case 2:
		return n + 4 + 1<<8
	}

	return n + 4 + 1<<16
}
