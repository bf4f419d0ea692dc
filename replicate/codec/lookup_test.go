package codec

import (
	"bytes"
	"sync/atomic"
	"testing"
)

// In periodic content every candidate matches, and extends back to the start of the chunk.
func TestPeriodicContentTakesLinearWork(t *testing.T) {
	const size = windowBytes
	for _, period := range []string{"\x01", "a ledger, line by line; "} {
		old := append(bytes.Repeat([]byte(period), size)[:size], make([]byte, size)...)
		now := append(old[:size:size], old[:size]...)
		for name, tc := range map[string]struct {
			new []byte
			off int64
		}{
			"copied":  {now, size},
			"shifted": {append(old[7:size:size], old[size-7:]...), 0},
		} {
			var reads atomic.Int64
			change := VolumeChange{
				Volume:  volumeID(1),
				Size:    2 * size,
				Old:     countedReads{old, 2 * size, &reads},
				New:     memView(tc.new),
				Extents: []Extent{{Off: tc.off, Len: size}},
			}

			encodeAll(t, NewEncoder(Options{WarmBytes: 2 * size}), []VolumeChange{change})
			if n := reads.Load(); n > size/32 {
				t.Errorf("%q %s: %d reads of old content, want at most %d", period, name, n, size/32)
			}
		}
	}
}
