package codec

import (
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec/lanes"
)

// Thresholds of the matcher, in bytes. The first four are the minimum sizes at which a copy is
// worth its token.
const (
	minZeroRun  = 32       // zeroes within a chunk
	minRecent   = 8        // copy from a recent origin
	minNew      = 40       // copy from a new origin, as a whole
	minGain     = 24       // copy from a new origin, counting only bytes that differ from the old content at the same address
	solidMatch  = 32       // a shorter match may be replaced by one from the index
	lookupAfter = 16       // bytes without a solid match after which the index is queried
	recentReach = 8 << 10  // this far after its last match, a recent origin is tried again only at the start of a chunk
	goodMatch   = 64 << 10 // a match of this length ends the search for a better one
)

// window holds the old and new content of contiguous leaf blocks of a volume.
//
// The uncompressed content of a deflate stream is also a window. Then off is the address of the
// stream and old is nil.
type window struct {
	volume   int // number in the epoch's volume table
	off      int64
	old, new []byte
	blocks   []block
	inStream bool // new aliases the results stream's buffer, and every block will be added to that stream
}

// sources provides the volumes that content can be copied from.
type sources interface {
	// source returns the number and old content of a volume, or false if this epoch has no old
	// content for it.
	source(v ident.VolumeID) (number int, old View, ok bool)
}

// matcher finds copies for new content, in the sources that level selects. It ignores sources that
// cannot be read. It keeps cursors for the three most recent origins from one chunk to the next.
type matcher struct {
	level   engine.Search
	work    int64  // estimated CPU time so far, in picoseconds
	index   *index // nil: only the same address and recent origins
	recent  *index // index.recent, or nil if it is not searched
	volumes sources
	results *results // shared by matchers of one epoch
	repeats repeats
	stream  int64 // position in results that the window's first byte would have if the chunk started there
	recents [3]*cursor
	trial   *cursor // cursor for the candidate being tried
	spare   *cursor // cursor for the best candidate so far
	out     []match
	parts   []match // buffer of earlierParts
	anchors anchors
	fine    anchors // for recent
	gaps    gapCounter
	last    lastChunk

	resultsDigest resultsDigest // of the blocks that the job has added to results

	readBudget  readBudget
	tried       int // locations that the last lookup has read
	reads       int // locations that lookups have read since the caller last reset this count
	overlapLeft int // the remainder of overlapMax for the current chunk
}

// lastChunk records where the previous chunk ended, and how many of its last bytes were searched
// without a match. A chunk that starts there inherits the count.
type lastChunk struct {
	volume    int
	end       int64
	unmatched int
}

func newMatcher(stream *results) *matcher {
	m := &matcher{trial: &cursor{}, spare: &cursor{}, results: stream}
	for i := range m.recents {
		m.recents[i] = &cursor{}
	}
	return m
}

// start resets the matcher for a new job.
func (m *matcher) start(x *index, volumes sources) {
	m.index, m.recent, m.volumes = x, nil, volumes
	m.repeats.reset()
	m.resultsDigest = 0
	m.last, m.gaps.threshold, m.readBudget = lastChunk{}, 0, readBudget{}
	for _, c := range m.recents {
		c.setOrigin(origin{}, nil, 0)
	}
}

// cover returns copies for the chunk [a, b) of w, sorted and not overlapping. They are valid until
// the next call. The caller must call end afterwards.
func (m *matcher) cover(w *window, a, b int) []match {
	m.begin(w, a, m.results.total-blockFloor(int64(a)))
	m.search(w, a, b)
	return m.out
}

// search fills out with the copies for [a, b).
func (m *matcher) search(w *window, a, b int) {
	solid := a // end of the last match that is too good to be replaced
	seen := -1 // the last leaf block that was looked up in the results stream
	near, deep := m.level >= engine.SearchNear, m.level >= engine.SearchIndex && m.index != nil
	m.work += int64(b-a) * workScan

	if near {
		m.work += int64(b-a) * workNear
	}

	searched := m.anchors.work + m.fine.work
	defer func() { m.work += int64(m.anchors.work+m.fine.work-searched) * workAnchor }()

	for p := a; p+8 <= b; {
		if k := p / blockSize; k > seen {
			seen = k
			if !near {
				continue
			}
			if best := m.findRepeat(w, p, b); best.n > 0 {
				p, solid = m.accept(best), best.at+best.n
				m.skipAnchors(solid)
				continue
			}
		}

		stop := min(b-7, (seen+1)*blockSize)
		if deep {
			if p-solid < lookupAfter {
				stop = min(stop, solid+lookupAfter)
			} else if x, list, in := m.nextAnchor(w, p, b); x.at > p {
				stop = min(stop, x.at)
			} else {
				best := m.lookupNext(in, w, x, a, b)
				list.take()
				if best.n > 0 {
					p, solid = m.acceptFound(w, best, a), best.at+best.n
					m.skipAnchors(solid)
				}
				if n := m.readBudget.charge(m.tried, best.n); n > 0 {
					m.anchors.dropBefore(p + n)
					m.fine.dropBefore(p + n)
				}
				continue
			}
		}

		if p = m.scan(w, p, stop); p >= stop {
			continue
		}

		best := m.here(w, p, b)
		if best.n == 0 {
			p++
			continue
		}

		gap := best.at - m.covered(a)
		if p = m.accept(best); best.n >= solidMatch {
			solid = p
			m.skipAnchors(solid)
			if deep && best.op == opSelf && m.gaps.add(gap) {
				p = m.matchAcrossGaps(w, a, p, b)
				solid = max(solid, p)
				m.skipAnchors(solid)
			}
		}
	}
}

// nextAnchor returns the first unvisited anchor of either index, with its list and its index.
func (m *matcher) nextAnchor(w *window, p, b int) (anchor, *anchors, *index) {
	x := m.anchors.next(w.new, p, b, m.index)
	if m.recent != nil {
		if y := m.fine.next(w.new, p, b, m.recent); y.at < x.at {
			return y, &m.fine, m.recent
		}
	}
	return x, &m.anchors, m.index
}

// skipAnchors drops the anchors before at, which is the end of a match.
func (m *matcher) skipAnchors(at int) {
	m.anchors.skip(at)
	m.fine.skip(at)
}

// begin prepares for a chunk of w that begins at a. stream is the position of the window's first
// byte in the results stream.
func (m *matcher) begin(w *window, a int, stream int64) {
	m.out, m.overlapLeft = m.out[:0], overlapMax
	unmatched := 0
	if w.volume == m.last.volume && w.off+int64(a) == m.last.end {
		unmatched = m.last.unmatched
	}

	m.anchors.start(a, unmatched)
	m.fine.start(a, unmatched)
	m.fine.all, m.fine.raw = m.anchors.all, m.anchors.raw
	m.gaps.start()
	m.stream = stream

	for _, c := range m.recents {
		if c.good, c.base = a, w.off; c.from.volume == resultsVolume {
			c.setResultsOrigin(c.from, m.results, m.stream)
		}
	}
}

// end adds the leaf blocks of the chunk [a, b) to the results stream.
func (m *matcher) end(w *window, a, b int) {
	m.last = lastChunk{w.volume, w.off + int64(b), max(m.anchors.unmatched, m.fine.unmatched)}
	for k := a / blockSize; k*blockSize < b; k++ {
		m.resultsDigest = m.resultsDigest.with(w.blocks[k].after)
		if l := w.blocks[k].after; l != 0 {
			m.repeats.add(l, m.stream+int64(k*blockSize))
		}
		if !w.inStream {
			m.results.add(w.new[k*blockSize : (k+1)*blockSize])
		} else {
			m.results.take(blockSize)
		}
	}
}

// findRepeat returns a match that starts at p if the leaf block at p already occurs in the results
// stream.
func (m *matcher) findRepeat(w *window, p, b int) match {
	k := p / blockSize
	if w.old == nil {
		return match{}
	}

	at, ok := m.repeats.find(w.blocks[k].after)
	if !ok || !m.results.has(at, blockSize) {
		return match{}
	}

	from := origin{resultsVolume, at - m.stream - int64(k*blockSize)}
	c := m.spare
	c.setResultsOrigin(from, m.results, m.stream)

	n, err := c.extend(w.new[p:b], c.addr(p))
	x := match{at: p, n: n, op: opNear, from: from, fresh: true}
	if err != nil || n < minNew || !gains(w, x) {
		return match{}
	}
	return x
}

// scanStep is the number of bytes that one origin is scanned ahead, since another origin may have
// an earlier match.
const scanStep = 512

// scan returns the first position in [p, stop) at which matcher.here may find a match, or stop if
// there is none.
func (m *matcher) scan(w *window, p, stop int) int {
	for p < stop {
		end, hit := stop, stop
		for _, c := range m.recents {
			if m.level >= engine.SearchNear && c.view != nil && p-c.good <= recentReach && c.addr(p) < c.limit {
				end = min(stop, p+scanStep)
				hit = scanRecent(c, w, p, min(hit, end))
			}
		}

		if new := w.new[p : hit+7]; w.old == nil {
			p += zeroWord(new)
		} else {
			p += lanes.SameWord(w.old[p:][:len(new)], new)
		}

		if p < end {
			break
		}
	}

	return p
}

// scanRecent returns the first position in [p, stop) at which c may have a match or must load more
// content, or stop if there is none.
func scanRecent(c *cursor, w *window, p, stop int) int {
	reach := min(stop, c.good+recentReach+1)
	at := c.addr(p) - c.lo
	if at < 0 || at+8 > int64(c.n) {
		return p
	}
	n := min(reach-p+7, c.n-int(at))
	if p += lanes.SameWord(c.buf[at:][:n], w.new[p:][:n]); p == reach {
		return stop
	}
	return p
}

// here returns the best match at p among the same address, zeroes and the recent origins.
func (m *matcher) here(w *window, p, b int) (best match) {
	word := load64(w.new, p)
	if w.old != nil && load64(w.old, p) == word {
		best = match{at: p, n: 8 + matchForward(w.new[p+8:b], w.old[p+8:b]), op: opSelf}
	}

	if word == 0 && best.n < minZeroRun {
		if n := 8 + zeroPrefix(w.new[p+8:b]); n >= minZeroRun {
			return match{at: p, n: n, op: opZero}
		}
	}

	if best.n >= goodMatch || m.level < engine.SearchNear {
		return best
	}

	for _, c := range m.recents {
		if c.view == nil || p-c.good > recentReach {
			continue
		}
		n := m.recentAt(c, p, b, w, word)
		if n >= minRecent && n > best.n {
			best = match{at: p, n: n, op: opNear, from: c.from}
		}
	}

	return best
}

// recentAt returns the length of the match at p from the origin of c. word holds the eight bytes at
// p. An origin that cannot be read is dropped.
func (m *matcher) recentAt(c *cursor, p, b int, w *window, word uint64) int {
	addr := c.addr(p)
	old, err := c.ahead(addr)
	if err == nil && (len(old) == 0 || old[0] != byte(word) || len(old) >= 8 && load64(old, 0) != word) {
		return 0
	}

	n := 0
	if err == nil {
		n, err = c.extend(w.new[p:b], addr)
	}

	if err != nil {
		c.view = nil
		return 0
	}

	return n
}

// accept appends a match and returns its end. A match from the index may extend backwards over
// earlier matches, which are then trimmed or removed.
func (m *matcher) accept(x match) int {
	for len(m.out) > 0 {
		last := &m.out[len(m.out)-1]
		if last.at+last.n <= x.at {
			break
		}
		if last.at < x.at {
			last.n = x.at - last.at
			break
		}
		m.out = m.out[:len(m.out)-1]
	}

	m.out = append(m.out, x)
	end := x.at + x.n
	if x.op != opNear {
		return end
	}

	for i, c := range m.recents {
		if c.view != nil && c.from == x.from {
			copy(m.recents[1:i+1], m.recents[:i])
			m.recents[0] = c
			c.good = end
			return end
		}
	}

	// The index found a new origin; its cursor is the spare one.
	c := m.spare
	m.spare = m.recents[2]
	m.recents[2], m.recents[1], m.recents[0] = m.recents[1], m.recents[0], c
	c.good = end
	return end
}
