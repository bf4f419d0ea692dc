package compression

import (
	"testing"
	"time"
)

// The policy picks the faster way to store as the disk becomes slow and then fast again.
func TestHasteTakesTheFasterWay(t *testing.T) {
	var h Policy
	for _, c := range []struct {
		what        string
		bare, loose time.Duration
		want        int // uncompressed segments per probeEvery
	}{
		{"a fast disk", time.Second, 3 * time.Second, probeEvery - 1},
		{"a slow disk", 10 * time.Second, 5 * time.Second, 1},
		{"a fast disk again", time.Second, 3 * time.Second, probeEvery - 1},
	} {
		bare := 0
		for i := range 8 * probeEvery {
			s := h.Begin(1 << 50)
			if s.Bytes, s.Took = SegmentBytes, c.loose; s.Raw {
				s.Took = c.bare
			}
			if h.End(s); s.Raw && i >= 7*probeEvery {
				bare++
			}
		}
		if bare != c.want {
			t.Errorf("%s: %d of the last %d stretches are bare, want %d", c.what, bare, probeEvery, c.want)
		}
	}
}

// Data is stored uncompressed until it uses its share of the free space, and again once the backlog is compressed.
func TestBareTakesAPartOfWhatIsFree(t *testing.T) {
	var h Policy
	for range 2 {
		bare := 0
		for range 100 {
			s := h.Begin(20 * backlogDivisor * SegmentBytes)
			if s.Bytes, s.Backlog, s.Took = SegmentBytes, SegmentBytes, time.Second; s.Raw {
				bare++
			}
			h.End(s)
		}
		if bare != 20 {
			t.Errorf("%d stretches are bare, want 20", bare)
		}
		h.ClearBacklog()
	}
}
