package codec

import (
	"math/bits"
	"slices"

	"github.com/weirstor/weir/replicate/codec/lanes"
)

// A rebuilt program matches the old one except for many addresses, so the matcher finds it as short
// copies that are a few bytes apart. The approximator extends those copies across their mismatches,
// and package approx encodes the corrections.
const (
	approxMin   = 16      // a shorter copy is not extended
	approxJoin  = 8       // two copies of one origin are joined across a gap of up to this many bytes
	approxGain  = 2       // score of a matching byte in an extension; a mismatch scores -1
	approxDrop  = 64      // an extension ends when its score is this far below its best
	approxStep  = 256     // bytes that an extension reads at a time
	approxSolid = 1 << 10 // a longer copy keeps its origin, even if the preceding origin nearly matches too
	approxSkew  = 6       // mismatches that still count as nearly matching, plus one in sixteen bytes
)

// The index misses code in which no 32 bytes are unchanged. Gaps between copies are therefore
// searched for in the old content around the sources of their neighbours.
const (
	nearbyGapMin = 32       // a shorter gap is not searched
	nearbyLead   = 64       // a shorter copy does not show where to search
	nearbyTimes  = 16       // the search covers this many times the gap on both sides,
	nearbyMargin = 32 << 10 // but at most this many bytes
	nearbyStep   = 2        // one position in this many is indexed
	nearbyBits   = 16       // maximum bits of a hash
	nearbyScore  = 16       // minimum of the matching non-zero bytes minus the mismatches
)

// approximator turns exact copies into approximate ones. It belongs to one job.
type approximator struct {
	view     func(volume int) View
	programs programDetector
	cursor   cursor

	copies, coarse []match
	old, nearby    []byte
	table          []uint32 // by hash: a position in nearby
}

// start resets the approximator for a new job, and frees its buffers.
func (x *approximator) start(view func(volume int) View) { *x = approximator{view: view} }

// cover replaces the matches of the chunk [a, b) of w with approximate copies, if the chunk seems
// to hold a rebuilt program. Matches with opInner stay, because inner tokens cannot be nested.
func (x *approximator) cover(w *window, a, b int, matches []match) (out []match) {
	if !x.programs.rebuilt(w, a, b, matches) {
		return matches
	}
	for {
		n := slices.IndexFunc(matches, func(m match) bool { return m.op == opInner })
		if n < 0 {
			return x.stretch(out, w, a, b, matches)
		}
		out = append(x.stretch(out, w, a, matches[n].at, matches[:n]), matches[n])
		a, matches = matches[n].at+matches[n].n, matches[n+1:]
	}
}

// stretch appends one match with approximate copies for [a, b) of w to out. It appends matches
// instead if they are too few, or if a source cannot be read.
func (x *approximator) stretch(out []match, w *window, a, b int, matches []match) []match {
	if gaps, _ := addressGaps(w, matches); gaps < programGaps {
		return append(out, matches...)
	}

	x.copies = x.copies[:0]

	var zeroes []match
	for _, m := range matches {
		switch m.op {
		case opZero:
			zeroes = append(zeroes, m)
			continue
		case opSelf:
			m.op, m.from = opNear, origin{w.volume, 0}
		}
		x.add(w, a, m)
	}

	x.fillGaps(w, a, b)
	if last := &x.copies[len(x.copies)-1]; extensible(*last) {
		last.n += x.extend(w, last.from, last.at+last.n, b)
	}

	z := &inner{
		kind:    innerApproximate,
		content: slices.Clone(w.new[a:b]),
		matches: overlay(zeroes, x.copies),
		wanted:  w.new[a:b],
		address: w.off + int64(a),
	}

	for i := range z.matches {
		m := &z.matches[i]
		if fromOld(*m) && !x.read(w, z.content[m.at-a:][:m.n], m.from, m.at) {
			return append(out, matches...)
		}
		m.at -= a
	}

	return append(out, match{at: a, n: b - a, op: opInner, inner: z})
}

// fromOld reports whether m is a displaced copy from the old content of a volume.
func fromOld(m match) bool { return m.op == opNear && m.from.volume != resultsVolume }

func extensible(m match) bool { return fromOld(m) && m.n >= approxMin }

// end returns the end of the last copy, or a if there is none.
func (x *approximator) end(a int) int {
	if n := len(x.copies); n > 0 {
		return x.copies[n-1].at + x.copies[n-1].n
	}
	return a
}

// add appends m to x.copies, and extends it and the previous copy into the gap between them. a is
// the start of the stretch.
func (x *approximator) add(w *window, a int, m match) {
	last := &match{}
	if n := len(x.copies); n > 0 {
		last = &x.copies[n-1]
	}
	if fromOld(*last) && m.from != last.from && x.resembles(w, last.from, m) {
		m.from = last.from
	}

	same := fromOld(*last) && m.from == last.from
	if !same || m.at-x.end(a) > approxJoin {
		if extensible(*last) {
			last.n += x.extend(w, last.from, x.end(a), m.at)
		}
		if extensible(m) || same {
			n := x.extend(w, m.from, m.at, x.end(a))
			m.at, m.n = m.at-n, m.n+n
		}
	}

	if same && m.at-x.end(a) <= approxJoin {
		last.n = m.at + m.n - last.at
	} else {
		x.copies = append(x.copies, m)
	}
}

// resembles reports whether the origin from has nearly the content that m copies.
func (x *approximator) resembles(w *window, from origin, m match) bool {
	if m.n > approxSolid {
		return false
	}
	x.old = extended(x.old[:0], int64(m.n))
	return x.read(w, x.old, from, m.at) && lanes.Changed(x.old, w.new[m.at:][:m.n]) <= approxSkew+m.n/16
}

// extend returns the number of bytes from offset start of w towards limit over which the origin
// from has the best score. limit may lie before start.
func (x *approximator) extend(w *window, from origin, start, limit int) (best int) {
	length, score := max(limit-start, start-limit), 0 // score is relative to the best one
	for done := 0; done < length && score > -approxDrop; done += approxStep {
		n := min(approxStep, length-done)
		at, i, direction := start+done, 0, 1
		if limit < start {
			at, i, direction = start-done-n, n-1, -1
		}
		if x.old = extended(x.old[:0], int64(n)); !x.read(w, x.old, from, at) {
			break
		}

		for k := range n {
			if x.old[i] != w.new[at+i] {
				score--
			} else if score += approxGain; score > 0 {
				best, score = done+k+1, 0
			}
			i += direction
		}
	}

	return best
}

// fillGaps adds copies for the gaps between x.copies in [a, b), from near the sources of the copies
// on both sides.
func (x *approximator) fillGaps(w *window, a, b int) {
	x.coarse, x.copies = x.copies, x.coarse[:0]

	var lead match // the last copy that is long enough to show where to search
	for _, m := range x.coarse {
		if lead.n > 0 {
			x.searchNearby(w, a, m.at, lead.from)
		}
		if fromOld(m) && m.n >= nearbyLead {
			if apart := m.from.disp - lead.from.disp; lead.n == 0 || m.from.volume != lead.from.volume || max(apart, -apart) > nearbyMargin/2 {
				x.searchNearby(w, a, m.at, m.from)
			}
			lead = m
		}
		x.add(w, a, m)
	}

	if lead.n > 0 {
		x.searchNearby(w, a, b, lead.from)
	}
}

// searchNearby adds copies for the bytes between the last copy and hi, from the old content around
// the origin from.
func (x *approximator) searchNearby(w *window, a, hi int, from origin) {
	lo := x.end(a)
	if hi-lo < nearbyGapMin {
		return
	}

	margin := min(nearbyMargin, nearbyTimes*(hi-lo))
	start := int(max(int64(lo-margin), -from.disp-w.off)) // the source cannot begin before the volume
	if hi+margin-start < 8 {
		return
	}
	if x.nearby = extended(x.nearby[:0], int64(hi+margin-start)); !x.read(w, x.nearby, from, start) {
		return
	}

	hashBits := min(nearbyBits, bits.Len(uint(len(x.nearby)/nearbyStep)))
	x.table = append(x.table[:0], make([]uint32, 1<<hashBits)...)
	entry := func(word uint64) *uint32 { return &x.table[word*0x9e3779b97f4a7c15>>(64-hashBits)] }
	for i := 0; i+8 <= len(x.nearby); i += nearbyStep {
		*entry(load64(x.nearby, i)) = uint32(i)
	}

	for p := lo; p+8 <= hi; p++ {
		word := load64(w.new, p)
		src := int(*entry(word))
		if word == 0 || load64(x.nearby, src) != word {
			continue
		}
		n, score := similarPrefix(w.new[p:hi], x.nearby[src:])
		if score >= nearbyScore {
			x.add(w, a, match{at: p, n: n, op: opNear, from: origin{from.volume, from.disp + int64(start+src-p)}})
			p += n - 1
		}
	}
}

// similarPrefix returns the length and the score of the prefix of a that matches b best. Zeroes are
// too common to score.
func similarPrefix(a, b []byte) (n, best int) {
	for i, score := 0, 0; i < min(len(a), len(b), n+approxStep) && score > best-nearbyScore; i++ {
		if a[i] != b[i] {
			score--
		} else if a[i] != 0 {
			if score++; score > best {
				n, best = i+1, score
			}
		}
	}
	return n, best
}

// read fills p with the bytes that the origin from has for offset at of w, and reports whether they
// could be read.
func (x *approximator) read(w *window, p []byte, from origin, at int) bool {
	c := &x.cursor
	if c.view == nil || c.from.volume != from.volume {
		c.setOrigin(from, x.view(from.volume), 0)
	}

	for addr := w.off + int64(at) + from.disp; len(p) > 0 && c.view != nil; {
		old, err := c.ahead(addr)
		if err != nil || len(old) == 0 {
			return false
		}
		n := copy(p, old)
		p, addr = p[n:], addr+int64(n)
	}

	return len(p) == 0
}
