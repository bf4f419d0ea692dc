package codec

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec/deflate"
)

const (
	evaluateBytes = 128 << 10 // uncompressed bytes that are judged known or unknown as a unit
	evaluateSpots = 4
	creditMax     = 32 << 20  // maximum unknown content to follow a stream through, earned by as much known content
	debtMax       = 512 << 10 // unknown content to follow a stream through without such credit
	trailMax      = 4 << 20   // maximum bytes of a trail, because a job decodes a trail from its beginning

	openStreamsMax   = 8       // streams per volume that wait for their next extent, at 40 KiB each
	openStreamEpochs = 128     // epochs that they wait; a host writes back its cache within half a minute
	proofMatches     = 512     // valid matches after which an extent is accepted as continuing a stream
	gapMax           = 4 << 20 // bytes of a stream that an earlier epoch may have brought out of order
)

// streamStart is a Reader at the beginning of a stream.
var streamStart = new(deflate.Reader)

// openStream is an unfinished stream that has been decoded up to the volume offset at.
type openStream struct {
	at     int64
	from   *deflate.Reader // decoder state at that offset; read-only
	credit int64           // known minus unknown content, in bytes
	age    int             // epochs
	tried  int             // continuations tried so far: first at, then each orphan
}

// feed passes the bytes from at to the end of their leaf block to the reader. end is the end of the
// run. The step is undone if the bytes are Broken, or if they look like the last block of a growing
// file, which will be written again.
func (t *tracer) feed(at, end int64) (int64, deflate.Status) {
	b, before := t.read(at, int(blockSize-at%blockSize)), t.reader
	n, s := t.reader.Feed(b)
	next := at + int64(n)
	if s == deflate.Broken || s == deflate.Open && endsFile(b) && (next == end || leaf.IsZero(b) || t.breaks(next)) {
		t.reader = before
		return at, deflate.Broken
	}
	return next, s
}

// endsFile reports whether the leaf block that ends with b appears to be padded with zeroes.
func endsFile(b []byte) bool { return len(b) > 1 && leaf.IsZero(b[len(b)-2:]) }

// breaks reports whether the leaf block at offset at fails to continue the stream. It does not move
// the reader.
func (t *tracer) breaks(at int64) bool {
	ahead := t.reader
	_, s := ahead.Feed(t.read(at, blockSize))
	return s == deflate.Broken
}

// follow decodes the stream from e up to at most end. The reader must be at e. written means that
// this epoch wrote those bytes. follow returns the offset where it stopped, and whether it gave up
// because the stream was not worth following.
func (t *tracer) follow(e openStream, end int64, written bool) (at int64, gaveUp bool) {
	t.taken[e.at] = true

	open, status := trail{e.at, e.at, e.from}, deflate.Open
	for at = e.at; status == deflate.Open && at < end && !gaveUp; {
		if at-open.off >= trailMax {
			t.leave(open)
			open = trail{at, at, t.mark()}
		}

		from := at
		var content []byte
		for status == deflate.Open && at < end && len(content) < evaluateBytes && at-from < evaluateBytes {
			at, status = t.feed(at, end)
			all, history := t.reader.Content()
			content = all[history:]
		}

		if t.evaluate(&e, max(int64(len(content)), at-from, traceSample), written && t.matcher.knows(content)) {
			open.end = at
		}

		gaveUp = e.credit < -debtMax || e.credit < 0 && t.unmatched <= 0 || t.spent()
		t.reader.Cut()
	}

	t.leave(open)
	if status != deflate.Ended && !gaveUp && at > e.at {
		t.keep(openStream{at: at, from: t.mark(), credit: e.credit})
		if at+blockSize < end { // files that grow alternately are interleaved, and not every part of a stream is dense
			t.headerless = append(t.headerless, at, at+blockSize)
		}
	}

	return at, gaveUp
}

// evaluate charges n uncompressed bytes of e to the budgets, and reports whether the trail should
// include them.
func (t *tracer) evaluate(e *openStream, n int64, known bool) bool {
	if t.content -= n; t.content < t.turnUntil {
		t.turn(traceTurn)
	}

	if !known {
		if e.credit -= n; e.credit < 0 {
			t.unmatched -= n
		}
		return false
	}

	e.credit = min(max(e.credit, 0)+n, creditMax)
	t.unmatched, t.looks, t.even = t.unmatched+n/2, t.looks+n/8, t.even-n
	return t.even >= 0 || t.enc.effort.linkBound() || t.sensitivityOf(t.change) == Thorough
}

// mark returns a copy of the reader's current state. Each copy is charged to the content budget,
// which bounds their total memory to 32 MiB.
func (t *tracer) mark() *deflate.Reader {
	t.content -= traceContent / 1024
	r := new(deflate.Reader)
	r.Resume(&t.reader)
	return r
}

func (t *tracer) leave(x trail) {
	if x.end-x.off >= innerMin {
		t.found = append(t.found, x)
	}
}

// keep adds a loose end. If there are too many, it drops the oldest, and among equally old ones the
// one with the least credit.
func (t *tracer) keep(e openStream) {
	t.ends = append(t.ends, e)
	slices.SortStableFunc(t.ends, func(a, b openStream) int { return cmp.Or(a.age-b.age, cmp.Compare(b.credit, a.credit)) })
	t.ends = t.ends[:min(len(t.ends), openStreamsMax)]
}

// join resumes loose ends until every candidate continuation has been tried or the budget is used
// up.
func (t *tracer) join() {
	t.looks = max(t.looks, traceLooks/4) // guarantee a minimum budget, however much the sweep used

	for t.looks > 0 && !t.spent() {
		i := slices.IndexFunc(t.ends, func(e openStream) bool { return e.tried <= len(t.headerless) })
		if i < 0 {
			return
		}

		next, written, ok := t.nextExtent(&t.ends[i])
		if !ok {
			continue
		}

		e := t.ends[i]
		t.ends, e.at = slices.Delete(t.ends, i, i+1), next.off
		if at, gaveUp := t.follow(e, next.end, written); written && at < next.end {
			t.sweep(span{at, next.end}, !gaveUp)
		}
	}
}

// nextExtent finds the range that continues e, and leaves the reader at e.
func (t *tracer) nextExtent(e *openStream) (next span, written, ok bool) {
	t.reader.Resume(e.from)

	for ; e.tried <= len(t.headerless) && t.looks > 0; e.tried++ {
		at := e.at
		if e.tried > 0 {
			at = t.headerless[e.tried-1]
		}

		run, ok := t.runFrom(at)
		if (!ok || run.off > at) && len(t.change.Within(at, at+blockSize)) > 0 { // too short for a run: a file's last block was filled up
			run, ok = span{at, at + blockSize}, true
		}
		if !ok || t.taken[at] || run.off-at > gapMax {
			continue
		}
		if next, written = (span{at, run.end}), run.off <= at; !written {
			next.end = run.off
		}
		if t.continues(next, written && at == e.at) {
			return next, written, true
		}
	}

	return span{}, false, false
}

// continues reports whether s continues the reader's stream. It returns likely if the data is
// inconclusive. It does not move the reader.
func (t *tracer) continues(s span, likely bool) bool {
	before := t.reader
	defer func() { t.reader = before }()

	for at, status := s.off, deflate.Open; at < min(s.end, s.off+evaluateBytes); {
		t.looks -= blockSize
		if at, status = t.feed(at, s.end); status != deflate.Open {
			return status == deflate.Ended
		}
		if t.reader.Matches()-before.Matches() >= proofMatches {
			return true
		}
	}

	return likely
}

// knows reports whether the index has a match for any of a few samples of content.
func (m *matcher) knows(content []byte) bool {
	w, spot := &window{new: content}, min((fastLearned+1)*m.index.sub, anchorStep)
	for a := 0; a+minNew <= len(content); a += max(spot, len(content)/evaluateSpots) {
		b := min(a+spot, len(content))
		m.anchors.search(content[a:b], a, m.index.sub)
		for _, x := range m.anchors.list {
			if m.lookup(m.index, w, x, a, b).n >= min(minSubBlock, b-a) {
				return true
			}
		}
	}
	return false
}
