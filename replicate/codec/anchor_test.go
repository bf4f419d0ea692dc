//weir:race-soak-only
package codec

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"sync/atomic"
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
		nonZero := len(bytes.ReplaceAll(content[at:][:anchorBytes], []byte{0}, nil))
		if nonZero >= anchorNonZero && (n == 0 || list[n-1].h != h || lo+at-list[n-1].at >= anchorBytes) {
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

// TestZeroPaddingIsNotLookedUp writes random records with zero padding, beside old records with a
// single non-zero byte.
func TestZeroPaddingIsNotLookedUp(t *testing.T) {
	const known, fresh, record = 1 << 20, 1 << 20, 512
	now, random := make([]byte, known+fresh), rand.NewChaCha8([32]byte{})
	for r := range slices.Chunk(now[:known], record) {
		r[100] = byte(random.Uint64())
	}

	for r := range slices.Chunk(now[known:], record) {
		_, _ = random.Read(r[:record/2]) // never fails
	}

	old := append(bytes.Clone(now[:known]), make([]byte, fresh)...)
	var reads atomic.Int64
	changes := []VolumeChange{{
		Volume: volumeID(1),
		Size:   known + fresh,
		Old:    countedReads{old, known, &reads},
		New:    memView(now),
	}}

	for off := int64(known); off < known+fresh; off += 4 * blockSize {
		changes[0].Extents = append(changes[0].Extents, Extent{Off: off, Len: 2 * blockSize})
	}

	e := NewEncoder(Options{Sensitivity: Thorough})
	if err := e.Warm(t.Context(), changes, known); err != nil {
		t.Fatal(err)
	}

	reads.Store(0)
	encodeAll(t, e, changes)
	if n := reads.Load(); n > 5 {
		t.Errorf("%d reads of unrelated content", n)
	}
}
