package classify

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/weirstor/weir/classify/engine"
)

const (
	sampleWords  = 32 // words of 8 bytes that are read from a write
	varietyWords = 16 // the most words whose byte values are counted
	varietyMax   = 88 // random data nearly always reaches this; differences above it are noise
)

// describe returns the features of a write that need no history.
func describe(p []byte, region Region) (x engine.Write) {
	x[engine.WriteLength] = float32(bits.Len(uint(len(p))) - 1)
	switch {
	case region == Journal:
		x[engine.WriteRegion] = 1
	case region.IsMetadata():
		x[engine.WriteRegion] = 2
	}

	if len(p) < 8 {
		return x
	}

	var words [sampleWords]uint64
	for i := range words {
		// Multiples of the golden ratio cover the write evenly, and do not fall into step with
		// pages or records.
		at := uint64(uint32(i)*0x9e3779b9) * uint64(len(p)/8) >> 32
		words[i] = binary.LittleEndian.Uint64(p[8*at:])
	}

	const ones = 0x0101010101010101
	var seen [256]uint8
	filled, text := 0, 0
	for _, w := range words {
		if w == 0 {
			continue
		}
		if (w|(w-'\t'*ones))&(0x80*ones) == 0 { // all bytes are between a tab and 127
			text++
		}
		if filled++; filled > varietyWords {
			continue
		}
		seen[uint8(w)], seen[uint8(w>>8)], seen[uint8(w>>16)], seen[uint8(w>>24)] = 1, 1, 1, 1
		seen[uint8(w>>32)], seen[uint8(w>>40)], seen[uint8(w>>48)], seen[uint8(w>>56)] = 1, 1, 1, 1
	}

	variety := bytes.Count(seen[:], []byte{1})
	x[engine.WriteZeroes] = float32((sampleWords-filled)&^3) / sampleWords // a few zero words mean nothing
	x[engine.WriteText] = float32(text) / float32(max(filled, 1))
	x[engine.WriteVariety] = float32(min(variety, varietyMax))
	return x
}

// shape identifies a set of similar writes, by their rounded features. Its low bits, placeMask, do
// not depend on the content.
type shape uint16

const (
	placeMask = 1<<7 - 1
	hasShape  = 1 << 14 // set in the shape of every write, and not in its place
)

func shapeOf(x *engine.Write) shape {
	area := level(x[engine.WriteRewritten], 0, 0.5)
	if area == 2 {
		area += shape(x[engine.WriteAreaSmall])
	}
	place := level(x[engine.WriteLength], 13, 14, 16) | shape(x[engine.WriteRegion])<<3 | area<<5
	return hasShape | place | level(x[engine.WriteZeroes], 0.125, 0.5, 0.75)<<7 | level(x[engine.WriteText], 0.3, 0.9)<<9 |
		level(x[engine.WriteVariety], 24, 48, varietyMax)<<11
}

// level returns the number of limits that v has reached.
func level(v float32, limits ...float32) (n shape) {
	for _, limit := range limits {
		if v >= limit {
			n++
		}
	}
	return n
}
