package codec

import (
	"github.com/weirstor/weir/classify/engine"
)

// Estimated costs of a search. The work constants are CPU time in picoseconds on one core. The
// others are bytes.
const (
	workScan    = 100    // a byte that is compared with the same address
	workNear    = 500    // a byte that is compared with near origins too
	workAnchor  = 500    // a byte that is searched for anchors
	workLookup  = 100000 // an anchor that is looked up
	workSeek    = 200    // a byte that is searched for deflate streams
	workInflate = 5000   // an uncompressed byte of a stream that is inflated
	workDeflate = 30000  // a byte that is recompressed for comparison
	tokenCost   = 3      // a token with a copy
	originCost  = 2      // a new origin
)

// matcherState is the part of a matcher's state that a search modifies.
type matcherState struct {
	from [3]origin
	view [3]View
}

func (m *matcher) save() (s matcherState) {
	for i, c := range m.recents {
		s.from[i], s.view[i] = c.from, c.view
	}
	return s
}

// restore resets the matcher to the saved state s. The cursors' buffers are discarded.
func (m *matcher) restore(s matcherState) {
	for i, c := range m.recents {
		c.setOrigin(s.from[i], s.view[i], 0)
	}
}

// try searches the chunk [a, b) of w at every level and returns the cost of each. more means that
// the content after w can be encoded together with it. The state of the job and its matchers is
// left unchanged.
//
// If a deflate stream crosses the end of the chunk, all levels are tried on the bounds that the
// chunk would have if streams were sent uncompressed.
func (j *job) try(w *window, a, b int, data, more bool) (out [engine.NumSearch]engine.Outcome) {
	t := trial{job: j, w: w, matcher: j.matcher.save(), inner: j.unpacker.matcher.save(), tried: j.unpacker.tried}
	if data {
		a, b = t.whole(a, b, more)
	}

	t.context(b - a)

	for level := range out {
		s := engine.Search(level)
		if s == engine.SearchInner && !data {
			out[level] = out[level-1]
			continue
		}
		n := t.cost(a, t.search(s, a, b), w.new[a:b])
		out[level] = engine.Outcome{Bytes: n, Work: (j.matcher.work + j.unpacker.work + j.unpacker.matcher.work) / 1000}
	}

	t.restore()
	return out
}

// trial holds the state for trying all search levels on one chunk.
type trial struct {
	*job
	w              *window
	matcher, inner matcherState
	tried          int64
	tail, alone    int // length of the preceding literals used as compression context, and their compressed size
}

// restore resets the matchers to their state before the trial.
func (t *trial) restore() {
	u := t.unpacker
	t.job.matcher.restore(t.matcher)
	u.matcher.restore(t.inner)
	u.tried = t.tried
	t.job.matcher.work, u.work, u.matcher.work = 0, 0, 0
}

// search returns the matches that level s finds in [a, b).
func (t *trial) search(s engine.Search, a, b int) []match {
	t.restore()
	m := t.job.matcher
	m.level = s
	matches := m.cover(t.w, a, b)
	if s == engine.SearchInner {
		t.unpacker.work += int64(b-a) * workSeek
		matches = t.unpacker.unpack(t.w, a, b, t.dataUpTo((b+blockSize-1)/blockSize)*blockSize, matches, m.stream)
	}
	return matches
}

// whole returns the bounds that the chunk [a, b) would have with SearchInner. The chunk extends to
// the end of the last stream that begins in it, or stops at the start of a stream that continues
// after w.
func (t *trial) whole(a, b int, more bool) (int, int) {
	u := t.unpacker
	for {
		t.search(engine.SearchInner, a, b)
		if u.beyond <= b {
			break
		}
		a, b = int(blockFloor(int64(a))), min(int(blockCeil(int64(u.beyond))), len(t.w.new))
		if b < u.beyond {
			break
		}
	}

	if more && u.cut > a {
		b = min(b, u.cut)
	}
	return a, b
}

// The compression context of a trial is tailTimes times the chunk's size plus tailMore bytes, but
// at most tailMax.
const (
	tailMax   = 128 << 10
	tailTimes = 4
	tailMore  = 4 << 10
)

// context selects the preceding literals that serve as compression context when estimating the cost
// of a chunk of n bytes.
func (t *trial) context(n int) {
	data := t.frame.cols[colData]
	t.tail = min(len(data), tailMax, tailTimes*n+tailMore)
	t.alone = t.squeezed(data[len(data)-t.tail:])
}

// squeezed returns the compressed size of b.
func (t *trial) squeezed(b []byte) int {
	if len(b) < minDeflate {
		return len(b)
	}
	t.scratch = appendZstd(t.scratch[:0], b, engine.SqueezeNormal)
	return min(len(b), len(t.scratch)-4)
}

// cost estimates the wire size of content with the given matches. base is the window offset of
// content.
func (t *trial) cost(base int, matches []match, content []byte) int64 {
	n := int64(1)
	t.literals, n = literalsOf(t.literals[:0], n, content, base, matches)
	data := t.frame.cols[colData]
	continued := append(t.packed[:0], data[len(data)-t.tail:]...)
	for b := t.literals; len(b) > 0; {
		k, raw := probe(b)
		if raw {
			n += int64(k)
		} else {
			continued = append(continued, b[:k]...)
		}
		b = b[k:]
	}

	t.packed = continued
	if len(continued) > t.tail {
		n += int64(max(1, t.squeezed(continued)-t.alone))
	}
	return n
}

// literalsOf appends the unmatched bytes of content to dst, and adds the size of the tokens to
// cost.
func literalsOf(dst []byte, cost int64, content []byte, base int, matches []match) ([]byte, int64) {
	at := 0
	for i := range matches {
		m := &matches[i]
		dst = append(dst, content[at:m.at-base]...)
		at = m.at - base + m.n
		cost += tokenCost
		if m.fresh {
			cost += originCost
		}
		if m.op == opInner {
			dst, cost = literalsOf(dst, cost+tokenCost, m.inner.content, 0, m.inner.matches)
		}
	}

	return append(dst, content[at:]...), cost
}
