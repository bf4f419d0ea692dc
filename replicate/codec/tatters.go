package codec

// Records of one length that have moved by it look much like those that were there before: the same address has most of each,
// and only a few bytes between such matches tell that all came from somewhere else. They are too few for a look into the
// index each. So what lies between matches of the same address is added up, and now and then the index is asked near them.
const (
	tattersMin   = 48  // bytes between such matches, a token each included, before the index is asked
	tattersMax   = 384 // the same where that has brought nothing lately
	tattersReach = 768 // bytes that are searched for anchors, one half of them on either side
	tattersAsked = 12  // anchors that are looked up
)

// tatters adds up what lies between matches of the same address in one chunk.
type tatters struct {
	sum     int
	enough  int // the sum at which to ask, for all chunks of an epoch
	anchors anchors
}

// start begins a chunk.
func (t *tatters) start() {
	t.sum = 0
	t.enough = max(t.enough, tattersMin)
}

// add notes gap bytes before a match and reports whether to ask.
func (t *tatters) add(gap int) bool {
	t.sum += gap + tokenCost
	return t.sum >= t.enough
}

// mend looks for a copy that replaces the matches of the same address around p, the end of the last one, in the
// chunk [a, b), and returns where what is covered ends now.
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

// covered is where the last match of the chunk that begins at a ends.
func (m *matcher) covered(a int) int {
	if n := len(m.out); n > 0 {
		return m.out[n-1].at + m.out[n-1].n
	}
	return a
}
