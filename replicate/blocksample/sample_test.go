package blocksample

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
)

// sampleOf returns a sample of the blocks with the numbers in the given ranges.
func sampleOf(ranges ...[2]uint64) *Sample {
	s, block := new(Sample), make([]byte, leaf.BlockSize)
	for _, r := range ranges {
		for number := r[0]; number < r[1]; number++ {
			binary.LittleEndian.PutUint64(block, number)
			s.Add(block)
		}
	}
	return s
}

// The tolerance is more than six standard errors.
func TestDuplicates(t *testing.T) {
	const n = 50_000
	samples := []*Sample{
		sampleOf([2]uint64{0, n}),
		nil,
		sampleOf([2]uint64{0, n}, [2]uint64{n, 2 * n}),             // a clone with data of its own
		sampleOf([2]uint64{2 * n, 3 * n}, [2]uint64{2 * n, 3 * n}), // the same files twice
		sampleOf([2]uint64{n, 2 * n}),
	}

	got := Duplicates(samples)
	for i, want := range []float64{0, 0, n, n, n} {
		if blocks := float64(got[i] / leaf.BlockSize); math.Abs(blocks-want) > n/5 {
			t.Errorf("sample %d has %.0f duplicate blocks, want about %.0f", i, blocks, want)
		}
		if samples[i] != nil && len(samples[i].hashes) > hashesMax {
			t.Errorf("sample %d has %d hashes", i, len(samples[i].hashes))
		}
	}
}
