package codec

import (
	"math/rand/v2"
	"testing"
)

// TestZeroWord compares zeroWord with a naive implementation, on content with many zeroes.
func TestZeroWord(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 8))
	for range 3000 {
		n := rnd.IntN(64)
		b := make([]byte, n)
		kinds := 1 + rnd.IntN(4)
		for i := range b {
			b[i] = byte(rnd.IntN(kinds))
		}

		want := max(0, n-7)
		for i := n - 8; i >= 0; i-- {
			if load64(b, i) == 0 {
				want = i
			}
		}

		if got := zeroWord(b); got != want {
			t.Fatalf("%x: eight zeroes at %d, want %d", b, got, want)
		}
	}
}
