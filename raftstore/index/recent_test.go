package index

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/tests/testenv"
)

type seekCounter struct {
	iterator
	seeks int
}

func (c *seekCounter) SeekPrefixGE(key []byte) bool {
	c.seeks++
	return c.iterator.SeekPrefixGE(key)
}

// A Reader that keeps recent lookups saves seeks, and never answers with the result of another
// lookup or an earlier Reader.
func TestKeepRecent(t *testing.T) {
	const points, lookups = 12, 1000
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	db := openDB(t, vfs.NewMem())
	history := newRolling(t, db, 2)
	for range points {
		history.take()
		plain, err := db.NewReader()
		history.must(err)
		keeping, err := db.NewReader()
		history.must(err)
		counter := &seekCounter{iterator: keeping.it}
		keeping.it = counter
		keeping.KeepRecent()

		for range lookups {
			volume := 1 + rng.Uint32N(2)
			slot, number := rng.Uint64N(points), rng.Uint64N(points)
			var got, want Slot
			wantWritten, err := plain.Lookup(volume, slot, number, &want)
			history.must(err)
			written, err := keeping.Lookup(volume, slot, number, &got)
			if err != nil || written != wantWritten || got != want {
				t.Fatalf("volume %d, slot %d at point %d: entry of point %d, want %d: %v", volume, slot, number, written, wantWritten, err)
			}
		}

		if counter.seeks > lookups*3/4 {
			t.Errorf("%d seeks for %d lookups", counter.seeks, lookups)
		}

		history.must(plain.Close())
		history.must(keeping.Close())
	}

	history.must(db.Close())
}
