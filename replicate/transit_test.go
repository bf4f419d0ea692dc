package replicate

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/stages"
)

// The progress follows the bytes on the link, through two epochs in flight, and never goes back.
func TestTransitFollowsTheLink(t *testing.T) {
	carried := int64(5000)
	all := &transit{carried: func() int64 { return carried }, meter: stages.NewMeter(time.Now)}
	packOf := func(id byte, size int) pack.Pack {
		var p pack.Pack
		p.ID[0], p.Size = id, uint32(size)
		return p
	}

	first := all.begin(1, 0, false)
	first.packMade(packOf(1, 1000), 0.5)
	deduplicated := packOf(2, 100+pack.DedupBlockBytes)
	deduplicated.Lent = slices.Grow(deduplicated.Lent, 1)[:1]
	deduplicated.Lent[0].Blocks = 1
	first.packMade(deduplicated, 1)
	second := all.begin(2, 0, true)
	second.packMade(packOf(3, 1000), 1)

	expect := func(ofFirst, ofSecond float64) {
		t.Helper()
		if a, b := first.progress().Done, second.progress().Done; math.Abs(a-ofFirst)+math.Abs(b-ofSecond) > 1e-9 {
			t.Errorf("%v and %v are done, want %v and %v", a, b, ofFirst, ofSecond)
		}
	}

	expect(0, 0)
	carried += 500
	expect(0.25, 0)
	carried += 550
	expect(0.75, 0)
	first.packStored(packOf(1, 0).ID)
	expect(0.75, 0)

	// The acknowledgement arrives when a part of the next pack has crossed.
	carried += 384
	first.packStored(deduplicated.ID)
	expect(1, 0.3)
}
