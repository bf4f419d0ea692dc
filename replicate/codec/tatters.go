package codec

// Fixed-length records that have shifted by whole records resemble the records that were there before. Most of each
// record matches at the same address, and only the few bytes between those matches show that the data came from
// elsewhere. Each gap is too short to justify an index lookup. The gaps are therefore summed, and the index is queried
// near them whenever the sum reaches a threshold.
const (
	tattersMin   = 48  // threshold in bytes, counting tokenCost for each gap
	tattersMax   = 384 // maximum threshold, reached by doubling after unsuccessful queries
	tattersReach = 768 // bytes searched for anchors, half on each side
	tattersAsked = 12  // maximum number of anchors looked up
)

// tatters sums the gaps between same-address matches in one chunk.
type tatters struct {
	sum     int
	enough  int // the current threshold, kept from one chunk to the next
	anchors anchors
}

// start begins a chunk.
func (t *tatters) start() {
	t.sum = 0
	t.enough = max(t.enough, tattersMin)
}

// add records a gap of the given length before a match, and reports whether to query the index.
func (t *tatters) add(gap int) bool {
	t.sum += gap + tokenCost
	return t.sum >= t.enough
}

// mend looks for one copy that replaces the same-address matches around p in the chunk [a, b). p is the end of the last
// match. It returns the new end of the matched content.
func (m *matcher) mend(w *window, a, p, b int) int {
	t := &m.tatters
	t.sum, t.enough = 0, min(2*t.enough, tattersMax)
	lo, hi := max(a, p-tattersReach/2), min(b, p+tattersReach/2)
	if hi-lo < m.index.sub {
		return p
	}
	t.anchors.search(w.new[lo:hi], lo, m.index.sub)
	m.work += int64(hi-lo) * workAnchor
	for _, x := range t.anchors.list[:min(len(t.anchors.list), tattersAsked)] {
		if best := m.lookup(w, x, a, b); best.at+best.n > p {
			t.enough = tattersMin
			return m.accept(best)
		}
	}
	return p
}

// covered returns the end of the chunk's last match, or the chunk's start a if there is none.
func (m *matcher) covered(a int) int {
	if n := len(m.out); n > 0 {
		return m.out[n-1].at + m.out[n-1].n
	}
	return a
}
