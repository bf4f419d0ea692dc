package codec

import (
	"math/rand/v2"
	"testing"

	"github.com/weirstor/weir/classify/engine"
)

// TestScanMissesNothing compares scan with a check of every position, with origins that end, load
// and go out of reach anywhere.
func TestScanMissesNothing(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	random := func(b []byte) []byte {
		for i := range b {
			b[i] = byte(rnd.Uint32())
		}
		return b
	}

	m := newMatcher(new(results))
	m.level = engine.SearchNear

	for round := range 1000 {
		w := &window{new: random(make([]byte, blockSize+7))}
		p := rnd.IntN(blockSize / 2)
		stop := p + rnd.IntN(blockSize-p+1)

		plant := func(b []byte, disp int) { // a word of w.new, or nearly one
			if at := rnd.IntN(blockSize); at+disp >= 0 && at+disp < len(b) {
				copy(b[at+disp:], w.new[at:at+7+rnd.IntN(2)])
			}
		}

		clear(w.new[rnd.IntN(blockSize):][:7+rnd.IntN(2)])
		if round%2 == 0 {
			w.old = random(make([]byte, len(w.new)))
			plant(w.old, 0)
		}

		for _, c := range m.recents {
			c.setOrigin(origin{disp: int64(rnd.IntN(cursorBytes) - 100)}, memView(nil), 0)
			c.n, c.good = len(random(c.buf[:])), rnd.IntN(2*blockSize)-recentReach
			plant(c.buf[:], int(c.from.disp))
		}

		stops := func(at int) bool {
			x := load64(w.new, at)
			found := x == 0 || w.old != nil && x == load64(w.old, at)
			for _, c := range m.recents {
				in := int(c.addr(at))
				found = found || at-c.good <= recentReach && (in < 0 || in+8 > c.n || load64(c.buf[:], in) == x)
			}
			return found
		}

		want := p
		for want < stop && !stops(want) {
			want++
		}

		if got := m.scan(w, p, stop); got != want {
			t.Fatalf("round %d: from %d to %d scan stops at %d, want %d", round, p, stop, got, want)
		}
	}
}
