package codec

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// TestScrambled overwrites readable, random and zero content with noise. Only the first counts as
// scrambled.
func TestScrambled(t *testing.T) {
	const size = 1 << 20
	rnd := rand.New(rand.NewPCG(5, 6))
	noise := make([]byte, size)
	for i := range noise {
		noise[i] = byte(rnd.Uint32())
	}

	text := bytes.Repeat([]byte("a ledger, line by line; "), size/24+1)[:size]
	for name, tc := range map[string]struct {
		old, new []byte
		want     uint64
	}{
		"text becomes noise":  {text, noise, size},
		"zeroes become noise": {make([]byte, size), noise, 0},
		"noise becomes noise": {noise, reversed(noise), 0},
		"text becomes text":   {text, append(text[7:size:size], text[:7]...), 0},
		"noise becomes text":  {noise, text, 0},
	} {
		change := VolumeChange{
			Volume:  volumeID(1),
			Size:    size,
			Old:     memView(tc.old),
			New:     memView(tc.new),
			Extents: []Extent{{Off: 0, Len: size}},
		}
		sum, _ := encodeAll(t, NewEncoder(Options{}), []VolumeChange{change})
		if got := sum.Volumes[0].Scrambled; got > tc.want || got+blockSize < tc.want {
			t.Errorf("%s: %d bytes, want %d", name, got, tc.want)
		}
	}
}

func reversed(b []byte) []byte {
	out := make([]byte, len(b))
	for i := range b {
		out[len(b)-1-i] = b[i]
	}
	return out
}
