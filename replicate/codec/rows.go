package codec

import (
	"slices"

	"github.com/weirstor/weir/classify/engine"
)

// When a database table is rewritten, its rows move individually, and most are too short for the
// index to find. Rows do stay near their neighbours, however. So when the index finds one row, the
// old pages around it are added to a temporary fine-grained index, in which the other rows are
// looked up. Each row that is found adds further pages.
const (
	rowPage  = 8 << 10
	rowPages = 32
	rowBits  = 17 // bits of a hash
	rowWord  = 16 // bytes hashed per lookup, and the minimum that a copy must save
	rowStep  = 4  // one position in this many is indexed

	// From rowClose bytes after the last row, one position in rowStride is looked up. It has no
	// common factor with rowStep.
	rowClose  = 128
	rowStride = 5

	rowSolid   = 64       // a match of this length is not a coincidence
	rowNear    = 1 << 10  // nor are two matches this close together in both target and source
	rowReach   = 8 << 10  // bytes searched before and after a copy
	rowCertain = 96       // rows that save this many bytes each need no sample
	rowSample  = 64 << 10 // bytes of a chunk sampled to decide whether the row copies save space
)

// The search has a budget, counted in hashed positions, that its savings replenish.
const (
	rowCredit   = 128 << 10 // initial budget of a job
	rowSaved    = 1 << 20   // maximum budget at the start of a chunk
	rowTimes    = 64        // budget earned per byte saved
	rowTimesMin = 8         // the same at MaxPressure
	rowShare    = 64        // bytes of any chunk that earn one position
	rowLiteral  = 2         // positions that each unmatched byte of a steady stream earns

	// The encoded size within rowNear of a copy that justifies a search, and the same while the
	// budget is below rowCredit.
	rowWorth       = 320
	rowWorthScarce = 768
)

// oldPage is rowPage bytes of old content.
type oldPage struct {
	volume int // number in the epoch's volume table
	off    int64
}

// rowFinder is the fine-grained index of one job.
type rowFinder struct {
	view    func(volume int) View
	content [rowPages * rowPage]byte
	table   [1 << rowBits]uint32 // by hash: a position in content
	pages   [rowPages]oldPage
	loaded  int // total pages loaded; the next page replaces the oldest
	credit  int
	times   int  // credit for each saved byte
	inRow   bool // the last chunk ended within reach of a row

	found            []match
	literals, packed []byte
}

// findsRows reports whether c is searched for moved rows. A steady stream always is, within the
// budget.
func (j *job) findsRows(c *VolumeChange) bool { return j.looksDeep(c) || j.effort().Steady }

// start resets the rowFinder for a new job.
func (r *rowFinder) start(view func(volume int) View) {
	if r.loaded > 0 {
		clear(r.table[:])
	}
	r.view, r.loaded, r.credit, r.inRow = view, 0, rowCredit, false
}

func rowHash(b []byte, at int) uint64 {
	word := (*[rowWord]byte)(b[at : at+rowWord])
	return (load64(word[:], 0)*0x9e3779b97f4a7c15 + load64(word[:], rowWord-8)) * 0xbf58476d1ce4e5b9 >> (64 - rowBits)
}

// cover finds moved rows in the chunk [a, b) of w. It overlays their copies on matches if that
// saves space.
func (r *rowFinder) cover(w *window, a, b int, matches []match, effort Effort) []match {
	r.found, r.credit = r.found[:0], min(r.credit+(b-a)/rowShare, rowSaved)
	if effort.Steady { // a search of the literals takes less time than their compression
		r.credit += effort.scale(costOf(matches, a, b)*rowLiteral, 0)
	}

	r.times = effort.scale(rowTimes, rowTimesMin)
	credit := r.credit
	r.searchAroundCopies(w, a, b, matches)

	if len(r.found) == 0 {
		return matches
	}

	// The search also matches text that all rows share, as in log lines, which compresses to less
	// than its copies cost.
	with, middle := overlay(slices.Clone(matches), r.found), r.found[len(r.found)/2].at
	if saved := costOf(matches, a, b) - costOf(with, a, b); saved >= len(r.found)*rowCertain {
		return with
	}

	lo, hi := max(a, middle-rowSample/2), min(b, middle+rowSample/2)
	if r.estimateCost(w, lo, hi, with) < r.estimateCost(w, lo, hi, matches) {
		return with
	}

	r.credit, r.inRow = min(r.credit, credit-(hi-lo)), false
	return matches
}

// searchAroundCopies fills r.found with the rows near those copies in [a, b) that have enough
// literals beside them.
func (r *rowFinder) searchAroundCopies(w *window, a, b int, matches []match) {
	searched := a // for the pages that are loaded
	if r.inRow {
		searched = r.search(w, a, a, b, matches)
	}

	for _, m := range matches {
		if r.credit <= 0 {
			return
		}

		done, end := a, m.at+m.n // no further row may begin before done
		if n := len(r.found); n > 0 {
			done = r.found[n-1].at + r.found[n-1].n
		}
		if end <= done || !fromOld(m) || m.n < minNew {
			continue
		}

		worth := rowWorth
		if r.credit < rowCredit {
			worth = rowWorthScarce
		}
		if costOf(matches, max(done, m.at-rowNear), min(b, end+rowNear)) < worth {
			continue
		}

		loaded := r.loaded
		r.loadAround(w, m, 1)
		if r.loaded == loaded && m.at < searched {
			continue
		}

		searched = r.search(w, max(done, m.at-rowReach), end, b, matches)
	}
}

// estimateCost estimates the wire size of [lo, hi) of w with these matches.
func (r *rowFinder) estimateCost(w *window, lo, hi int, matches []match) int {
	if matches = touching(matches, lo, hi); len(matches) > 0 {
		last := matches[len(matches)-1]
		lo, hi = min(lo, matches[0].at), max(hi, last.at+last.n)
	}
	var tokens int64
	r.literals, tokens = literalsOf(r.literals[:0], 0, w.new[lo:hi], lo, matches)
	r.packed = appendZstd(r.packed[:0], r.literals, engine.SqueezeLow)
	return int(tokens) + len(r.packed)
}

// sourcePageOf returns the page in which the source of m begins.
func sourcePageOf(w *window, m match) oldPage {
	return oldPage{m.from.volume, (w.off + int64(m.at) + m.from.disp) &^ (rowPage - 1)}
}

func (r *rowFinder) has(p oldPage) bool { return slices.Contains(r.pages[:min(r.loaded, rowPages)], p) }

// leadsElsewhere reports whether m may be a row of a page that is not loaded.
func (r *rowFinder) leadsElsewhere(w *window, m match) bool {
	return fromOld(m) && m.n >= rowSolid && !r.has(sourcePageOf(w, m))
}

// loadAround indexes the source page of m, the page before it, and some pages after it.
func (r *rowFinder) loadAround(w *window, m match, after int64) {
	middle := sourcePageOf(w, m)
	for off := max(0, middle.off-rowPage); off <= middle.off+after*rowPage; off += rowPage {
		if p := (oldPage{middle.volume, off}); !r.has(p) {
			r.load(p)
		}
	}
}

func (r *rowFinder) load(p oldPage) {
	if v, ok := r.view(p.volume).(Partial); ok && v.Known(p.off/blockSize)&v.Known(p.off/blockSize+1) != AllCells {
		return
	}

	slot := r.loaded % rowPages
	b := r.content[slot*rowPage:][:rowPage]
	if r.credit -= rowPage / rowStep; r.view(p.volume).ReadAt(b, p.off) != nil {
		r.start(r.view) // the failed read may have overwritten part of the slot
		r.credit = -rowSaved
		return
	}

	r.pages[slot] = p
	r.loaded++
	for at := 0; at+rowWord <= rowPage; at += rowStep {
		r.table[rowHash(b, at)] = uint32(slot*rowPage + at)
	}
}

// search looks for rows starting at lo. It stops at b, or rowReach bytes after both lead and the
// last row that it finds, or at a copy from other pages, and returns that offset.
func (r *rowFinder) search(w *window, lo, lead, b int, matches []match) int {
	ahead := touching(matches, lo, b)
	p, before := lo, len(r.found)
	var last, maybe match // the last row, and a candidate that counts as a row if a neighbour follows
	for ; p+rowWord <= b && p < lead+rowReach && r.loaded > 0; p++ {
		if len(ahead) > 0 && ahead[0].at <= p {
			m := ahead[0]
			if m.at > max(lead, last.at+last.n+rowClose) && r.leadsElsewhere(w, m) {
				r.inRow = false
				return m.at
			}
			if m.n >= rowSolid || m.op == opZero {
				p = max(p, m.at+m.n)
			}
			ahead, p = ahead[1:], p-1
			continue
		}

		r.credit--
		src := int(r.table[rowHash(w.new, p)])
		if load64(r.content[:], src) != load64(w.new, p) {
			if last.n == 0 || p > last.at+last.n+rowClose {
				p += rowStride - 1
			}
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
			r.loadAround(w, m, 2) // if a page is filled from its end, the next one begins with a row that is two pages ahead
		}
	}

	r.inRow = len(r.found) > before && lead+rowReach >= b
	return min(p, b)
}

// neighbours reports whether b closely follows a and has a similar displacement.
func neighbours(a, b match) bool {
	return a.n > 0 && b.at > a.at && b.at-a.at-a.n < rowNear && a.from.volume == b.from.volume && max(a.from.disp-b.from.disp, b.from.disp-a.from.disp) < rowNear
}

// add records m if it saves enough. m may extend backwards over the previous copy.
func (r *rowFinder) add(m match, matches []match) {
	if n := len(r.found); n > 0 && r.found[n-1].n < rowSolid && r.found[n-1].at >= m.at {
		r.found = r.found[:n-1]
	}
	if n := len(r.found); n > 0 {
		cut := max(0, r.found[n-1].at+r.found[n-1].n-m.at)
		m.at, m.n = m.at+cut, m.n-cut
	}
	if gain := costOf(matches, m.at, m.at+m.n); gain >= rowWord {
		r.found, r.credit = append(r.found, m), r.credit+gain*r.times
	}
}

// extend returns the longest copy within [lo, b) of w that takes the byte at p from position src of
// r.content.
func (r *rowFinder) extend(w *window, lo, p, b, src int) match {
	page, old, at := r.pages[src/rowPage], r.content[src&^(rowPage-1):][:rowPage], src%rowPage
	back := matchBackward(w.new[lo:p], old[:at])
	return match{
		at:    p - back,
		n:     back + matchForward(w.new[p:b], old[at:]),
		op:    opNear,
		fresh: true,
		from:  origin{page.volume, page.off + int64(at) - w.off - int64(p)},
	}
}
