package store

import (
	"testing"
)

// A small disk reserves less than a large one: of 64 MiB, the index and the Raft log reserve about 2 MiB, not 34.
func TestReserveOfSmallDisks(t *testing.T) {
	const want = 128 << 20
	for _, c := range []struct {
		size    uint64
		reserve int64
		segment int
	}{
		{0, want, 16 << 20}, // not known
		{64 << 20, 8 << 20, 1 << 20},
		{256 << 20, 32 << 20, 4 << 20},
		{1 << 30, want, 16 << 20},
		{1 << 40, want, 16 << 20},
	} {
		reserve := reserveOf(want, c.size)
		if segment := SegmentBytes(reserve); reserve != c.reserve || segment != c.segment {
			t.Errorf("disk of %d: reserve %d, segment %d, want %d and %d", c.size, reserve, segment, c.reserve, c.segment)
		}
	}
	if got := SegmentBytes(reserveOf(0, 64<<20)); got != segmentBytesMax {
		t.Errorf("no reserve: segment %d", got)
	}
}
