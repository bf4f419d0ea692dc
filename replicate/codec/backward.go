package codec

import "slices"

// The index finds an edited copy of a page at one anchor, which may lie anywhere in the page. After
// the anchor, the matcher follows the copy across its edits as a recent origin. This file does the
// same for the part before the anchor.
const (
	backwardReach = 16 << 10 // bytes before a match that are compared with its origin
	backwardGap   = 256      // an edit of more bytes ends the copy
	backwardLoss  = 16       // the comparison ends where the earlier matches are cheaper by this many bytes
)

// acceptFound accepts x, which a lookup has just returned, and the earlier parts of the same copy
// back to a. It returns the end of x.
func (m *matcher) acceptFound(w *window, x match, a int) int {
	for _, part := range slices.Backward(m.earlierParts(w, x, max(a, x.at-backwardReach))) {
		m.accept(part)
	}
	return m.accept(x)
}

// earlierParts returns the matches of x's origin in [lo, x.at), last first, as far as they are
// cheaper than the matches there so far.
func (m *matcher) earlierParts(w *window, x match, lo int) []match {
	m.parts = m.parts[:0]

	gain, bestGain, best := 0, 0, 0
	for end := x.at; gain > bestGain-backwardLoss; end = x.at {
		x.at, x.n = m.spare.matchBefore(w.new, lo, end)
		if x.n == 0 {
			break
		}
		m.parts = append(m.parts, x)
		gap := end - x.at - x.n
		gain += costOf(m.out, x.at, end) - gap - tokenCost
		if gain > bestGain {
			bestGain, best = gain, len(m.parts)
		}
	}

	return m.parts[:best]
}

// matchBefore returns the last match in new[lo:end] that ends within backwardGap bytes of end. n is
// 0 if there is none.
func (c *cursor) matchBefore(new []byte, lo, end int) (at, n int) {
	stop := max(lo+minRecent, end-backwardGap)
	for p := end; p >= stop; {
		old, err := c.before(c.addr(p))
		if err != nil || len(old) == 0 {
			break
		}

		for k := len(old); k >= 8 && p > stop && load64(old, k-8) != load64(new, p-8); k-- {
			p--
		}

		n, err = c.extendBack(new[lo:p], c.addr(p))
		if err != nil {
			break
		}
		if n >= minRecent {
			return p - n, n
		}

		p -= n + 1
	}

	return 0, 0
}
