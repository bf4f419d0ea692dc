package mirror

import (
	"bytes"
	"testing"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/intercept/leaf/leaftest"
)

// A link ID of 0 stands for a seed that a host has guessed. XXH3 then collides, and the keyed hash
// does not.
func TestBlockHash(t *testing.T) {
	a, b := leaftest.Colliding(t)
	hashOf := func(linkID uint64, block []byte) []byte {
		hash, err := newBlockHash(linkID)
		if err != nil {
			t.Fatal(err)
		}
		sum, err := hash.blocks(bytes.NewReader(block), 0, blockBytes)
		if err != nil {
			t.Fatal(err)
		}
		return sum
	}

	if xxh3.Hash128Seed(a, 0) != xxh3.Hash128Seed(b, 0) {
		t.Fatal("the blocks do not collide under XXH3")
	}
	if bytes.Equal(hashOf(0, a), hashOf(0, b)) {
		t.Error("two blocks have the same hash")
	}
	if bytes.Equal(hashOf(0, a), hashOf(1, a)) {
		t.Error("the hash does not depend on the link")
	}
}
