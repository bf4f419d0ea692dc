package codec

import "github.com/weirstor/weir/replicate/codec/lanes"

// lookup searches the given index for anchor x, and returns the best match in the chunk [a, b), or
// a zero match. The match may extend backwards as far as a.
func (m *matcher) lookup(in *index, w *window, x anchor, a, b int) (best match) {
	m.work, m.tried = m.work+workLookup, 0

	var backing [bucketWays]uint32
	for _, loc := range in.table.lookup(x.h, backing[:0]) {
		if found := m.try(in, w, x, loc, a, b, best.n); found.n > best.n {
			best = found
		}
		if best.n >= goodMatch {
			break
		}
	}

	if best.n < minNew || !gains(w, best) {
		return match{}
	}
	return best
}

// overlapMax limits how many bytes of a chunk may be matched again although earlier matches cover
// them. In periodic content every match extends back to the start of the chunk, which would take
// quadratic time.
const overlapMax = 4 * windowBytes

// lookupNext is lookup for the chunk that is being searched. It applies overlapMax.
func (m *matcher) lookupNext(in *index, w *window, x anchor, a, b int) match {
	covered := min(m.covered(a), x.at)
	best := m.lookup(in, w, x, max(a, covered-m.overlapLeft), b)
	if best.n > 0 {
		m.overlapLeft -= max(0, covered-best.at)
	}
	return best
}

// gains reports whether at least minGain bytes of x differ from the old content at the same
// address.
func gains(w *window, x match) bool {
	if w.old == nil {
		return true
	}

	old, new := w.old[x.at:x.at+x.n], w.new[x.at:x.at+x.n]
	for sum := 0; len(new) > 0; {
		n := min(len(new), gainLook)
		if sum += lanes.Changed(old[:n], new[:n]); sum >= minGain {
			return true
		}
		old, new = old[n:], new[n:]
	}

	return false
}

// gainLook is how many bytes of a match are compared with the same address at a time.
const gainLook = 4096

// try verifies one candidate location for anchor x. It reads the sub-block, finds its peak, and
// extends the match in both directions. It returns the match only if its length exceeds than, and
// then leaves its cursor in m.spare.
func (m *matcher) try(in *index, w *window, x anchor, loc uint32, a, b, than int) match {
	id, off := in.address(loc)
	number, view, ok := m.volumes.source(id)
	if !ok {
		return match{}
	}

	m.tried++
	m.reads++
	c := m.trial
	c.setOrigin(origin{number, 0}, view, w.off)

	old, err := c.ahead(off)
	if err != nil || len(old) < in.sub {
		return match{}
	}

	h, at := peak(old[:in.sub])
	if h != x.h {
		return match{}
	}

	c.from.disp = off + int64(at) - w.off - int64(x.at)
	if c.from.disp == 0 && number == w.volume && w.old != nil {
		return match{} // the same address is always tried anyway
	}

	addr := off + int64(at)
	n, err := c.extend(w.new[x.at:b], addr)
	if err != nil || n < anchorBytes {
		return match{}
	}

	back, err := c.extendBack(w.new[a:x.at], addr)
	if err != nil || n+back <= than {
		return match{}
	}

	m.trial, m.spare = m.spare, c
	return match{at: x.at - back, n: n + back, op: opNear, from: c.from, fresh: true}
}
