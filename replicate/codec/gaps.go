package codec

import "cmp"

// Fixed-length records that have shifted by whole records resemble the records that were there
// before. Most of each record matches at the same address, and only the few bytes between those
// matches show that the data came from elsewhere. Each gap is too short to justify an index lookup.
// The gaps are therefore summed, and the index is queried near them whenever the sum reaches a
// threshold.
const (
	gapThresholdMin = 48  // threshold in bytes, counting tokenCost for each gap
	gapThresholdMax = 384 // maximum threshold, reached by doubling after unsuccessful queries
	gapSearchBytes  = 768 // bytes searched for anchors, half on each side
	gapLookupsMax   = 12  // maximum number of anchors looked up
)

// gapCounter sums the gaps between same-address matches in one chunk.
type gapCounter struct {
	sum       int
	threshold int // the current threshold, kept from one chunk to the next
	anchors   anchors
}

// start begins a chunk.
func (t *gapCounter) start() {
	t.sum = 0
	t.threshold = max(t.threshold, gapThresholdMin)
}

// add records a gap of the given length before a match, and reports whether to query the index.
func (t *gapCounter) add(gap int) bool {
	t.sum += gap + tokenCost
	return t.sum >= t.threshold
}

// matchAcrossGaps looks for one copy that replaces the same-address matches around p in the chunk
// [a, b). p is the end of the last match. It returns the new end of the matched content.
func (m *matcher) matchAcrossGaps(w *window, a, p, b int) int {
	t := &m.gaps
	t.sum, t.threshold = 0, min(2*t.threshold, gapThresholdMax)
	lo, hi := max(a, p-gapSearchBytes/2), min(b, p+gapSearchBytes/2)
	in := cmp.Or(m.recent, m.index)
	if hi-lo < in.sub {
		return p
	}

	t.anchors.search(w.new[lo:hi], lo, in.sub)
	m.work += int64(hi-lo) * workAnchor

	for _, x := range t.anchors.list[:min(len(t.anchors.list), gapLookupsMax)] {
		if best := m.lookupNext(in, w, x, a, b); best.at+best.n > p {
			t.threshold = gapThresholdMin
			return m.acceptFound(w, best, a)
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
