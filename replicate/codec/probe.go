package codec

import "math"

// Parameters of the entropy probe. Literals whose bytes are distributed as evenly as random data
// are stored uncompressed.
const (
	probeStep  = 4096 // bytes classified at a time
	probeMin   = 256  // fewer bytes are inconclusive
	probeSlack = 0.22 // data within this many bits per byte of random data counts as random

	probeShort  = 1024 // shorter input is counted in full instead of sampled
	probeSample = 512  // bytes of a step that are sampled first
	probePiece  = 64
	probeDoubt  = 0.11 // bits per byte; a sample this close to probeSlack is inconclusive
	probePairs  = 570  // most pairs of equal bytes in a random sample; the mean is 511, the standard deviation 23
)

// xlog2 is n*log2(n) for the counts of one probe.
var xlog2 = func() (t [probeStep + 1]float32) {
	for i := 2; i < len(t); i++ {
		t[i] = float32(float64(i) * math.Log2(float64(i)))
	}
	return t
}()

// probe returns the length of the longest prefix of lit that is either all compressible or all
// incompressible, and whether it is incompressible. n is at least 1 unless lit is empty.
func probe(lit []byte) (n int, raw bool) {
	for n < len(lit) {
		step := lit[n:min(len(lit), n+probeStep)]
		r := random(step, raw && n > 0)
		if n > 0 && r != raw {
			return n, raw
		}
		raw = r
		n += len(step)
	}
	return n, raw
}

// random reports whether b looks like random data. If b is too short to judge, it returns like, the
// verdict for the preceding bytes.
func random(b []byte, like bool) bool {
	if len(b) < probeMin {
		return like
	}

	if len(b) >= probeShort {
		var count [256]uint16
		if countSample(b, &count) <= probePairs {
			return true
		}
		switch below := belowRandom(&count, probeSample); {
		case below < probeSlack-probeDoubt:
			return true
		case below > probeSlack+probeDoubt:
			return false
		}
	}

	var count [256]uint16
	for _, c := range b {
		count[c]++
	}

	return belowRandom(&count, len(b)) < probeSlack
}

// countSample adds probeSample bytes from evenly spaced parts of b to the histogram count, and
// returns the number of pairs of equal bytes. The pairs give the collision entropy (Rényi order 2),
// a lower bound of the Shannon entropy. A low number of pairs is thus a cheap and sufficient test
// for random data.
func countSample(b []byte, count *[256]uint16) (pairs int) {
	const pieces = probeSample / probePiece
	for i := range pieces {
		at := len(b) / pieces * i
		for _, c := range b[at : at+probePiece] {
			pairs += int(count[c])
			count[c]++
		}
	}
	return pairs
}

// belowRandom returns how far the entropy of a histogram of n bytes lies below that of n random
// bytes, in bits per byte.
func belowRandom(count *[256]uint16, n int) float64 {
	return 8 - 255/(2*float64(n)*math.Ln2) - entropy(count, n) // Miller's correction
}
