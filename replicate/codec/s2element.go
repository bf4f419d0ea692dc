package codec

// elementShort is how many bytes of a literal or a copy are moved at once: most have no more. Streams have as much room after their end.
const elementShort = 16

// Kinds of elements of an S2 block: bits 0 and 1 of the tag.
const (
	elementLiteral = 0
	elementNear    = 1
	elementCopy    = 2
	elementFar     = 3
)

// element is what a tag says of an element.
type element struct {
	bits uint16 // of the offset, that are in the tag
	mask uint16 // of the offset, that are in its second byte
	n    uint8  // bytes of the literal, or of a copy with an offset; 0: more than the tag tells, or far away
	high uint8  // bytes that it has in the stream of high bytes
}

// elements tells of each tag.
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

// literalMore is how many bytes of length follow the tag of a literal.
func literalMore(tag byte) int { return max(0, int(tag>>2)-59) }

// literalBytes is how long a literal is; more is what follows its tag.
func literalBytes(tag byte, more []byte) (n int) {
	if len(more) == 0 {
		return int(tag>>2) + 1
	}
	for i, c := range more {
		n |= int(c) << (8 * i)
	}
	return n + 1
}

// repeatMore is how many bytes of length follow the tag and the byte of a near copy: some if it is a repeated one.
func repeatMore(tag, offset byte) int {
	if offset|tag>>5 != 0 {
		return 0
	}
	return max(0, int(tag>>2&7)-4)
}

// repeatBytes is how long a copy with the offset of the one before is; more is what follows its tag and the byte of the offset.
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
