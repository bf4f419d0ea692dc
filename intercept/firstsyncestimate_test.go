package intercept

import (
	"math"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/firstsync"
)

// A disk of 1 GiB has 256 MiB of data, which are sent at 2 MiB/s. Zeroes pass at 128 MiB/s.
// Wherever the data lies, the estimate stays close to the time that is really left.
func TestTimeLeftLeavesOutEmptySpace(t *testing.T) {
	const size, pieceBytes, dataRate, zeroRate = 1 << 30, 32 << 20, 2 << 20, 128 << 20
	for name, hasData := range map[string]func(off int64) bool{
		"at the start": func(off int64) bool { return off < size/4 },
		"at both ends": func(off int64) bool { return off < size/8 || off >= size-size/8 },
		"scattered":    func(off int64) bool { return off>>20%4 == 0 },
	} {
		read := func(p []byte, off int64) error {
			clear(p)
			if hasData(off) {
				p[0] = 1
			}
			return nil
		}

		unsent := firstsync.New(size)
		var e syncEstimate
		left := float64(size/4)/dataRate + float64(size-size/4)/zeroRate
		for off := int64(0); off < size-pieceBytes; {
			if e.needsSamples(unsent.Bytes()) {
				e.samples = sampleUnsent(unsent, size, read)
				e.sampledAt = unsent.Bytes()
			}

			p := &piece{bytes: pieceBytes, hashing: time.Second / 8}
			for end := off + pieceBytes; off < end; off += unsent.Unit() {
				unsent.Done(off)
				if !hasData(off) {
					p.zeroBytes += unsent.Unit()
				}
			}

			took := float64(p.bytes-p.zeroBytes)/dataRate + float64(p.zeroBytes)/zeroRate
			left -= took
			e.measure(p, took)
			e.keep(unsent)

			if got := e.secondsLeft(unsent.Bytes()); math.Abs(got-left) > 2+left/5 {
				t.Errorf("data %s, after %d MiB: the estimate is %.0f s, but %.0f s are left", name, off>>20, got, left)
			}
		}
	}
}
