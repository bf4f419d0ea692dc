package ranges

import (
	"math/bits"
	"testing"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/target"
)

func rangeBits(off, n int64) uint64 { return (1<<n - 1) << off }

// setBits returns the members of s, and checks that its ranges are sorted, separate and not empty.
func setBits(t *rapid.T, s Set) (members uint64) {
	for i, r := range s {
		if r.Len <= 0 || i > 0 && r.Off <= s[i-1].End() {
			t.Fatalf("malformed set %v", s)
		}
		members |= rangeBits(r.Off, r.Len)
	}
	return members
}

func drawRange(t *rapid.T) (off, n int64) {
	return rapid.Int64Range(0, 55).Draw(t, "offset"), rapid.Int64Range(0, 8).Draw(t, "length")
}

func drawSet(t *rapid.T) (s Set, members uint64) {
	for range rapid.IntRange(0, 12).Draw(t, "ranges") {
		off, n := drawRange(t)
		s.Add(off, n)
		members |= rangeBits(off, n)
	}
	return s, members
}

func TestSetAgreesWithBitmap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, inA := drawSet(t)
		b, inB := drawSet(t)
		off, n := drawRange(t)

		check := func(operation string, got Set, want uint64) {
			if setBits(t, got) != want || got.Len() != int64(bits.OnesCount64(want)) {
				t.Fatalf("%s: got %v, want %b", operation, got, want)
			}
		}

		check("Union", Union(a, b), inA|inB)
		check("Without", a.Without(b), inA&^inB)
		check("Within", a.Within(off, n), inA&rangeBits(off, n))

		if got := a.Touches(target.Range{Off: off, Len: n}); got != (inA&rangeBits(off, n) != 0) {
			t.Fatalf("Touches: got %v", got)
		}
		if coarse := a.Coarsen(2); len(coarse) > 2 || inA&^setBits(t, coarse) != 0 {
			t.Fatalf("Coarsen: got %v for %v", coarse, a)
		}

		check("Add", a, inA)
	})
}
