package store

import (
	"testing"
)

// The Raft log keeps less space back on a small disk.
func TestSegmentBytes(t *testing.T) {
	for reserve, want := range map[int64]int{0: 16 << 20, 4 << 20: 1 << 20, 32 << 20: 4 << 20, 64 << 30: 16 << 20} {
		if got := SegmentBytes(reserve); got != want {
			t.Errorf("reserve of %d: segments of %d, want %d", reserve, got, want)
		}
	}
}
