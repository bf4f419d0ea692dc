package leaftest

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
)

const filler = 0x01010101

// CollidingBlock returns block n of a family whose blocks all have one unkeyed leaf. XXH3 adds each
// word of a block to one sum, and the product of its halves, each combined with a public constant,
// to another. Two words that cancel half of their constant therefore count only with their sum.
func CollidingBlock(n uint32) []byte {
	b := bytes.Repeat([]byte{1}, leaf.BlockSize)
	copy(b, []byte{0xb8, 0xfe, 0x6c, 0x39})
	copy(b[64:], []byte{0x7c, 0x01, 0x81, 0x2c})
	binary.LittleEndian.PutUint32(b[4:], filler+n)
	binary.LittleEndian.PutUint32(b[68:], filler+1-n)
	return b
}

// CollidingNumber is the inverse of CollidingBlock. It returns false for any other content.
func CollidingNumber(b []byte) (uint32, bool) {
	if len(b) != leaf.BlockSize {
		return 0, false
	}
	n := binary.LittleEndian.Uint32(b[4:]) - filler
	return n, bytes.Equal(b, CollidingBlock(n))
}

// Colliding returns two different blocks with one unkeyed leaf.
func Colliding(tb testing.TB) (a, b []byte) {
	tb.Helper()
	a, b = CollidingBlock(1), CollidingBlock(0)
	if unkeyed := (leaf.Key{}); unkeyed.Of(a) != unkeyed.Of(b) || unkeyed.Of(a) != unkeyed.Of(CollidingBlock(1<<31+7)) {
		tb.Fatal("the leaves differ")
	}
	return a, b
}
