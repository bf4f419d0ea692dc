package mirror

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/intercept/leaf/leaftest"
)

// A link ID of 0 stands for a seed that a host has guessed. XXH3 then collides, and the keyed hash
// does not. A partner with the earlier version of the protocol still gets XXH3.
func TestBlockHash(t *testing.T) {
	a, b := leaftest.Colliding(t)
	hashOf := func(linkID uint64, version int64, block []byte) []byte {
		hash, err := newBlockHash(linkID, version)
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
	if bytes.Equal(hashOf(0, version, a), hashOf(0, version, b)) {
		t.Error("two blocks have the same hash")
	}
	if bytes.Equal(hashOf(0, version, a), hashOf(1, version, a)) {
		t.Error("the hash does not depend on the link")
	}
	if got := hashOf(7, versionWithRead, a); binary.BigEndian.Uint64(got) != xxh3.Hash128Seed(a, 7).Hi {
		t.Errorf("version %d has the hash %x", versionWithRead, got)
	}
}
