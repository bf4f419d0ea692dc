package leaftest

import (
	"bytes"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
)

// Colliding returns two different blocks with one leaf. XXH3 adds each word of a block to one sum,
// and the product of its halves, each combined with a public constant, to another. Words that
// cancel half of their constant can therefore be swapped in the other half.
func Colliding(tb testing.TB) (a, b []byte) {
	tb.Helper()
	a = bytes.Repeat([]byte{1}, leaf.BlockSize)
	copy(a, []byte{0xb8, 0xfe, 0x6c, 0x39})
	copy(a[64:], []byte{0x7c, 0x01, 0x81, 0x2c})

	b = bytes.Clone(a)
	a[4] = 2
	b[68] = 2

	if leaf.Of(a) != leaf.Of(b) {
		tb.Fatal("the leaves differ")
	}
	return a, b
}
