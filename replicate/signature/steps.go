package signature

import (
	"encoding/binary"
	"iter"
	"math/bits"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/replicate/codec"
)

// A signature can be fetched in two steps. The outline has a short hash of each grain. The detail
// completes the hashes of the grains that differ, confirms the other grains together, and describes
// the cells of a few differing grains. Together they never exceed Bytes.
const (
	shortBytes   = 2 // of a grain's hashes in the outline
	restBytes    = 8 - shortBytes
	outlineBytes = shortBytes*BlockGrains + 1

	checkBytes    = 4 // of the hash of the equal grains
	cellHashBytes = 5
	refinedMax    = 3 // differing grains up to which their cells are described
)

// GrainSet has a bit for each grain of a block, the lowest bit for the first grain.
type GrainSet uint16

const (
	allGrains     GrainSet = 1<<BlockGrains - 1
	grainSetBytes          = 2
)

func (s GrainSet) count() int { return bits.OnesCount16(uint16(s)) }

// All yields the numbers of the grains in ascending order.
func (s GrainSet) All() iter.Seq[int] {
	return func(yield func(int) bool) {
		for rest := s; rest != 0 && yield(bits.TrailingZeros16(uint16(rest))); {
			rest &= rest - 1
		}
	}
}

// Cells returns the cells of the grains, in the form of codec.Partial.Known.
func (s GrainSet) Cells() (cells uint64) {
	for g := range s.All() {
		cells |= (1<<grainCells - 1) << (g * grainCells)
	}
	return cells
}

// refined returns the differing grains whose cells the detail describes.
func refined(differing GrainSet) GrainSet {
	if differing.count() > refinedMax {
		return 0
	}
	return differing
}

func shortHash(block []byte, g int, seed uint64) uint16 {
	return uint16(sum(0, grainOf(block, g), seed))
}

func appendOutline(out, block []byte, seed uint64) []byte {
	for g := range BlockGrains {
		out = binary.LittleEndian.AppendUint16(out, shortHash(block, g, seed))
	}
	return append(out, flagsOf(block))
}

func appendDetail(out, block []byte, differing GrainSet, seed uint64) []byte {
	for g := range differing.All() {
		out = appendLow(out, grainHash(block, g, seed)>>(8*shortBytes), restBytes)
	}
	return appendChecks(out, block, differing, seed)
}

// appendChecks appends the part of the detail that is compared only with the same address of the
// new content.
func appendChecks(out, block []byte, differing GrainSet, seed uint64) []byte {
	if differing == allGrains {
		return out
	}

	var check uint64
	for g := range (^differing).All() {
		check = check*multiplier + xxh3.HashSeed(grainOf(block, g), seed)
	}

	out = appendLow(out, check, checkBytes)
	for g := range refined(differing).All() {
		for c := range grainCells {
			out = appendLow(out, xxh3.HashSeed(grainOf(block, g)[c*codec.CellBytes:][:codec.CellBytes], seed), cellHashBytes)
		}
	}

	return out
}

// appendLow appends the n lowest bytes of v.
func appendLow(out []byte, v uint64, n int) []byte {
	return binary.LittleEndian.AppendUint64(out, v)[:len(out)+n]
}
