//weir:race-full-only
package codec

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/replicate/codec/lanes"
)

// maxima returns the anchors of content, computed directly from their definition.
func maxima(content []byte, lo, sub int) (list []anchor) {
	var hs []uint32
	for i := range len(content) - anchorBytes + 1 {
		hs = append(hs, lanes.Pick(content, i))
	}
	span := min(len(hs), sub-anchorBytes+1)
	for a := 0; a+span <= len(hs); a++ {
		at := a
		for i := a; i < a+span; i++ {
			if hs[i] > hs[at] {
				at = i
			}
		}
		n, h := len(list), fingerprint(content[at:])
		if h != 0 && (n == 0 || list[n-1].h != h || lo+at-list[n-1].at >= anchorBytes) {
			list = append(list, anchor{lo + at, h})
		}
	}
	return list
}

func TestAnchorsAreMaxima(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	var x anchors
	for _, sub := range []int{minSubBlock, 512, maxSubBlock} {
		for _, n := range []int{anchorBytes, anchorBytes + 1, sub - 1, sub, sub + 1, 2*sub + 17, anchorStep} {
			content := make([]byte, n)
			for round := range 6 {
				switch round {
				case 0: // zeroes
				case 1:
					for i := range content {
						content[i] = 0xee
					}
				case 2:
					for i := range content {
						content[i] = byte(i % 37)
					}
				default:
					fill(rnd, content[rnd.IntN(n):])
				}
				x.search(content, 100, sub)
				if want := maxima(content, 100, sub); !slices.Equal(x.list, want) {
					t.Fatalf("%d bytes, sub-block %d, round %d: anchors %v, want %v", n, sub, round, x.list, want)
				}
			}
		}
	}
}
