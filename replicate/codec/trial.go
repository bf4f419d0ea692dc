package codec

import (
	"github.com/weirstor/weir/classify/engine"
)

// What the parts of a search take, picoseconds of one core, and what a token costs, bytes.
const (
	workScan    = 100    // a byte that is compared with the same address
	workNear    = 500    // a byte that is compared with near origins too
	workAnchor  = 500    // a byte that is searched for anchors
	workLookup  = 100000 // an anchor that is looked up
	workSeek    = 200    // a byte that is searched for deflate streams
	workInflate = 5000   // a byte that a stream contains
	workDeflate = 30000  // a byte that is compressed again to compare
	tokenCost   = 3      // a token with a copy
	originCost  = 2      // a new origin
)

// matcherState is what a search changes in a matcher.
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

// restore makes the matcher as it was; what its cursors held is read again.
func (m *matcher) restore(s matcherState) {
	for i, c := range m.recents {
		c.aim(s.from[i], s.view[i], 0)
	}
}

// try searches the chunk [a, b) of w in all ways and tells what each would cost; more says whether content that follows w
// can be taken together with it. What the job and its searches remember stays as it is.
//
// Where deflate streams do not end with the chunk, all ways are tried for what the chunk would become if they travelled as what
// they contain.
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

// trial is what is tried for one chunk.
type trial struct {
	*job
	w              *window
	matcher, inner matcherState
	tried          int64
	tail, alone    int // bytes of literals before the chunk that those of the chunk are compressed after, and what they become
}

// restore makes the searches as they were.
func (t *trial) restore() {
	u := t.unpacker
	t.job.matcher.restore(t.matcher)
	u.matcher.restore(t.inner)
	u.tried = t.tried
	t.job.matcher.work, u.work, u.matcher.work = 0, 0, 0
}

// search returns the matches that a level brings for [a, b).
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

// whole is the chunk that [a, b) would become with deflate streams: up to the end of the last one that begins in it, or up to the
// beginning of one that goes on after w.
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

// What literals are compressed after, at most: as many times the bytes of the chunk, and some more.
const (
	tailMax   = 128 << 10
	tailTimes = 4
	tailMore  = 4 << 10
)

// context prepares to price the literals of a chunk of n bytes as what they are, the continuation of those before.
func (t *trial) context(n int) {
	data := t.frame.cols[colData]
	t.tail = min(len(data), tailMax, tailTimes*n+tailMore)
	t.alone = t.squeezed(data[len(data)-t.tail:])
}

// squeezed is how many bytes b becomes.
func (t *trial) squeezed(b []byte) int {
	if len(b) < minDeflate {
		return len(b)
	}
	t.scratch = appendZstd(t.scratch[:0], b, engine.SqueezeNormal)
	return min(len(b), len(t.scratch)-4)
}

// cost estimates what content, which begins at base, takes on the wire when matches need no literal.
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

// literalsOf appends the bytes of content that no match covers to dst, and adds what the tokens cost.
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
