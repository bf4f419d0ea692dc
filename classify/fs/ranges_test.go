package fs

import (
	"encoding/binary"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/target/ranges"
)

func TestRangesAreSets(t *testing.T) {
	set := func(bits uint64) ranges.Set { return ClearBits(binary.LittleEndian.AppendUint64(nil, ^bits), 0, 1) }
	rapid.Check(t, func(t *rapid.T) {
		a, b := rapid.Uint64().Draw(t, "a"), rapid.Uint64().Draw(t, "b")
		var units uint64
		for i := range 5 {
			units |= min(a>>(8+4*i)&15, 1) << i
		}

		for name, c := range map[string][2]ranges.Set{
			"union":   {ranges.Union(set(a), set(b)), set(a | b)},
			"without": {set(a).Without(set(b)), set(a &^ b)},
			"within":  {set(a).Within(8, 16), set(a & 0xffff00)},
			"units":   {set(a).Units(8, 4, 5), set(units)},
		} {
			if !slices.Equal(c[0], c[1]) {
				t.Errorf("%s: %v, want %v", name, c[0], c[1])
			}
		}
	})
}
