package codec

import (
	"slices"

	"github.com/weirstor/weir/classify/engine"
)

// When a table is rewritten its rows move one by one, and most are too short for the index. But they keep their neighbours. So where the index
// has found one, the old pages around it get a fine index for a while, in which the others are looked up; each that is found leads on.
const (
	rowPage  = 8 << 10
	rowPages = 32
	rowBits  = 17 // of a hash
	rowWord  = 16 // bytes that are looked up, and that a copy must save
	rowStep  = 4  // one position in so many of a page is known

	rowSolid  = 64       // a match so long is no accident
	rowNear   = 1 << 10  // nor are two that are so close to each other, here and where they come from
	rowReach  = 8 << 10  // bytes before and after a copy that are searched
	rowWorth  = 256      // what these must cost for that
	rowSample = 64 << 10 // bytes of a chunk that tell whether its rows pay
)

// The search pays its way, in positions that are hashed.
const (
	rowCredit = 128 << 10 // that a job begins with
	rowSaved  = 1 << 20   // that a chunk begins with at most
	rowTimes  = 64        // earned by a byte that is saved
	rowShare  = 64        // so many bytes of any chunk earn one
)

// oldPage is rowPage bytes of old content.
type oldPage struct {
	volume int // its number
	off    int64
}

// rowFinder is the fine index of one job.
type rowFinder struct {
	view    func(volume int) View
	content [rowPages * rowPage]byte
	table   [1 << rowBits]uint32 // by hash: a position in content
	pages   [rowPages]oldPage
	loaded  int // pages, ever: the next one replaces the oldest
	credit  int
	going   bool // the last chunk ended within reach of a row

	found            []match
	literals, packed []byte
}

// start forgets what another job left.
func (r *rowFinder) start(view func(volume int) View) {
	if r.loaded > 0 {
		clear(r.table[:])
	}
	r.view, r.loaded, r.credit, r.going = view, 0, rowCredit, false
}

func rowHash(b []byte, at int) uint64 {
	return (load64(b, at)*0x9e3779b97f4a7c15 + load64(b, at+rowWord-8)) * 0xbf58476d1ce4e5b9 >> (64 - rowBits)
}

// cover lays copies of rows over the matches of the chunk [a, b) of w.
func (r *rowFinder) cover(w *window, a, b int, matches []match) []match {
	r.found, r.credit = r.found[:0], min(r.credit+(b-a)/rowShare, rowSaved)
	done, credit := a, r.credit
	if r.going {
		done = r.search(w, a, a, b, matches)
	}
	next := done
	for _, m := range matches {
		if r.credit <= 0 {
			break
		}
		if m.at < next || m.op != opNear || m.from.volume == made || m.n < minNew || m.n >= blockSize {
			continue
		}
		lo := max(done, m.at-rowReach)
		if next = m.at + rowReach/2; costOf(matches, lo, min(b, m.at+rowReach)) >= rowWorth {
			r.loadAround(w, m)
			done = r.search(w, lo, m.at, b, matches)
			next = done
		}
	}
	if len(r.found) == 0 {
		return matches
	}
	// What all rows have in common is found too, as in lines of a log, and compresses to less than its copies take.
	with, middle := overlay(slices.Clone(matches), r.found), r.found[len(r.found)/2].at
	lo, hi := max(a, middle-rowSample/2), min(b, middle+rowSample/2)
	if r.price(w, lo, hi, with) < r.price(w, lo, hi, matches) {
		return with
	}
	r.credit, r.going = min(r.credit, credit-(hi-lo)), false
	return matches
}

// price is about what [lo, hi) of w takes on the wire with these matches.
func (r *rowFinder) price(w *window, lo, hi int, matches []match) int {
	if matches = touching(matches, lo, hi); len(matches) > 0 {
		last := matches[len(matches)-1]
		lo, hi = min(lo, matches[0].at), max(hi, last.at+last.n)
	}
	var tokens int64
	r.literals, tokens = literalsOf(r.literals[:0], 0, w.new[lo:hi], lo, matches)
	r.packed = appendZstd(r.packed[:0], r.literals, engine.SqueezeLow)
	return int(tokens) + len(r.packed)
}

// loadAround makes the page known that m is copied from, and its neighbours.
func (r *rowFinder) loadAround(w *window, m match) {
	middle := (w.off + int64(m.at) + m.from.disp) &^ (rowPage - 1)
	for off := max(0, middle-rowPage); off <= middle+2*rowPage; off += rowPage {
		if p := (oldPage{m.from.volume, off}); !slices.Contains(r.pages[:min(r.loaded, rowPages)], p) {
			r.load(p)
		}
	}
}

func (r *rowFinder) load(p oldPage) {
	slot := r.loaded % rowPages
	b := r.content[slot*rowPage:][:rowPage]
	if r.credit -= rowPage / rowStep; r.view(p.volume).ReadAt(b, p.off) != nil {
		r.start(r.view) // the slot is spoilt
		r.credit = -rowSaved
		return
	}
	r.pages[slot] = p
	r.loaded++
	for at := 0; at+rowWord <= rowPage; at += rowStep {
		r.table[rowHash(b, at)] = uint32(slot*rowPage + at)
	}
}

// search looks for rows from lo on, until it is out of reach of the offset lead and of all that it finds, or at b. It returns where that is.
func (r *rowFinder) search(w *window, lo, lead, b int, matches []match) int {
	ahead := touching(matches, lo, b)
	p, before := lo, len(r.found)
	var last, maybe match // the last row, and what is one if a neighbour follows
	for ; p+rowWord <= b && p < lead+rowReach && r.loaded > 0; p++ {
		if len(ahead) > 0 && ahead[0].at <= p {
			if m := ahead[0]; m.n >= rowSolid || m.op == opZero {
				p = max(p, m.at+m.n)
			}
			ahead, p = ahead[1:], p-1
			continue
		}
		r.credit--
		src := int(r.table[rowHash(w.new, p)])
		if load64(r.content[:], src) != load64(w.new, p) {
			continue
		}
		m := r.extend(w, lo, p, b, src)
		if m.at+m.n-p < rowWord {
			continue
		}
		switch {
		case neighbours(maybe, m):
			r.add(maybe, matches)
		case !neighbours(last, m) && m.n < rowSolid:
			maybe, p = m, max(p, m.at+m.n-rowWord)
			continue
		}
		r.add(m, matches)
		if last, maybe, lo, p = m, (match{}), m.at, m.at+m.n-1; r.credit > 0 {
			lead = max(lead, p)
			r.loadAround(w, m)
		}
	}
	r.going = len(r.found) > before && lead+rowReach >= b
	return min(p, b)
}

// neighbours reports whether b is copied from near where a is, which comes before it.
func neighbours(a, b match) bool {
	return a.n > 0 && b.at > a.at && b.at-a.at-a.n < rowNear && a.from.volume == b.from.volume && max(a.from.disp-b.from.disp, b.from.disp-a.from.disp) < rowNear
}

// add notes m if it saves enough. It may reach back over the copy before it.
func (r *rowFinder) add(m match, matches []match) {
	if n := len(r.found); n > 0 && r.found[n-1].n < rowSolid && r.found[n-1].at >= m.at {
		r.found = r.found[:n-1]
	}
	if n := len(r.found); n > 0 {
		cut := max(0, r.found[n-1].at+r.found[n-1].n-m.at)
		m.at, m.n = m.at+cut, m.n-cut
	}
	if gain := costOf(matches, m.at, m.at+m.n); gain >= rowWord {
		r.found, r.credit = append(r.found, m), r.credit+gain*rowTimes
	}
}

// extend is the copy within [lo, b) of w that has the byte at p from position src of the content.
func (r *rowFinder) extend(w *window, lo, p, b, src int) match {
	page, old, at := r.pages[src/rowPage], r.content[src&^(rowPage-1):][:rowPage], src%rowPage
	back := matchBackward(w.new[lo:p], old[:at])
	return match{at: p - back, n: back + matchForward(w.new[p:b], old[at:]), op: opNear, fresh: true,
		from: origin{page.volume, page.off + int64(at) - w.off - int64(p)}}
}
