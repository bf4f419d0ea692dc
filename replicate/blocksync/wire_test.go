package blocksync

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/intercept/leaf"
)

// The values follow from docs/dev/formats/restore.md.
func TestWireFormat(t *testing.T) {
	if got := hex.EncodeToString(encodeRuns(runsOf([]int64{2, 3, 4, 305}))); got != "0203ac0201" {
		t.Errorf("runs: %s", got)
	}
	if got := [...]uint16{shortHash(0), shortHash(0x70000), shortHash(0x71234)}; got != [...]uint16{0, 1, 0x1234} {
		t.Errorf("short hashes: %x", got)
	}
	if sumOf([]leaf.Leaf{9, 0x102}, 1) != xxh3.Hash([]byte{2, 1, 0, 0, 0, 0, 0, 0}) {
		t.Error("the sum is not the hash of the remaining leaves")
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"\x02\x03\xac\x02\x01", "\x01", "\x00\x00", "\x00\x81\x08", "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x01", string(compress(make([]byte, 1<<20)))} {
		f.Add([]byte(seed))
	}

	f.Fuzz(func(t *testing.T, b []byte) {
		if data, err := expand(b, 64); err == nil && len(data) != 64 {
			t.Errorf("expanded to %d bytes", len(data))
		}
		runs, _ := decodeRuns(b, readBlocks)
		if again, err := decodeRuns(encodeRuns(runs), readBlocks); err != nil || !slices.Equal(again, runs) || runs.Len() > readBlocks {
			t.Errorf("%v becomes %v: %v", runs, again, err)
		}
	})
}
