package codec

import (
	"cmp"
	"context"
	"slices"
	"sort"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec/deflate"
)

// The stream of a gzip or zip file can only be read from its beginning, and lies in any extents, pieces and epochs. So before the pieces
// are encoded, a tracer finds such streams (here) and reads along them (follow.go). Where their content is known it leaves trails, from which
// any job can go on by itself (slices.go). All of it is an offer: what is missed, or can not be read, travels as the bytes that it is.
//
// The next extent of a stream is guessed, without reading the file system. A wrong guess soon decodes to a match that could have been
// longer, which these compressors never write.
const (
	traceRunMin = 3 * blockSize // shorter runs of written blocks are not looked at
	traceStride = 128 << 10     // between samples
	traceSample = 512
	traceNear   = 16 << 10 // how far after the beginning of a run, or the end of a stream, every byte is looked at
	denseBits   = 7        // a byte, from which on a sample may be of a stream

	// What an epoch may spend in vain: so many bytes, and one in traceShare of its own.
	traceLooks    = 1 << 20 // that are searched for headers, or tried as the next extent of a stream
	tracePatience = 1 << 20 // of content that is not known
	traceShare    = 128

	// What it may spend at all. The content of trails is compressed again by the gateway and by each node, at about the pace of gzip, which adds to the lag.
	traceContent = 1 << 30  // that is read
	traceEven    = 64 << 20 // that becomes trails, unless the link is known to be the limit or the effort is Thorough
	traceTurn    = 16 << 20 // that is read before others get the processor
	traceTrails  = 1 << 17
)

// trail is bytes of a volume that are a part of one stream.
type trail struct {
	off, end int64
	from     *deflate.Reader // at off; nobody changes it
}

// span is the bytes [off, end) of a volume.
type span struct{ off, end int64 }

// tracer finds the trails of one epoch, a volume after the other.
type tracer struct {
	*epoch
	*traceSpace
	ctx             context.Context
	looks, patience int64 // that are left, bytes
	content, even   int64 // likewise
	endTurn         func()
	turnUntil       int64 // of content

	change  *VolumeChange
	runs    []span
	found   []trail
	ends    []looseEnd
	orphans []int64        // leaf blocks where dense bytes begin without a header: the next extent of a stream, perhaps
	taken   map[int64]bool // where a stream was followed from
	loaded  span           // in buf
}

// traceSpace is the memory of a tracer.
type traceSpace struct {
	reader  deflate.Reader
	matcher *matcher
	buf     [traceNear + blockSize]byte
}

var traceSpaces = newKept(func() *traceSpace { return &traceSpace{matcher: newMatcher(nil)} })

// trace sets the trails of the epoch, and returns the streams that may go on in a later one. The error is that of ctx.
func (ep *epoch) trace(ctx context.Context) (map[ident.VolumeID][]looseEnd, error) {
	e := ep.enc
	if e.frameType < sliceFrameType || e.index == nil {
		return nil, nil
	}
	var bytes int64
	for _, p := range ep.pieces {
		bytes += p.bytes
	}
	if bytes < traceRunMin || !slices.ContainsFunc(ep.changes, func(c VolumeChange) bool { return ep.looksDeep(&c) }) {
		return e.looseEnds, nil
	}
	t := tracer{epoch: ep, traceSpace: traceSpaces.get(), ctx: ctx,
		looks: traceLooks + bytes/traceShare, patience: tracePatience + bytes/traceShare, content: traceContent, even: traceEven, endTurn: func() {}}
	t.turn(bytes / traceShare)
	t.matcher.start(e.index, &t)
	defer func() {
		t.endTurn()
		t.matcher.start(nil, nil)
		traceSpaces.put(t.traceSpace)
	}()
	ends := make(map[ident.VolumeID][]looseEnd)
	ep.trails = make(map[int][]trail)
	for i := range ep.changes {
		if c := &ep.changes[i]; ep.looksDeep(c) {
			t.volume(c)
			ep.trails[i], ends[c.Volume] = t.found, t.ends
		}
	}
	return ends, ctx.Err()
}

// turn waits for a processor. If that fails the context is done, and the tracer spent.
func (t *tracer) turn(bytes int64) {
	t.endTurn()
	t.endTurn, t.turnUntil = func() {}, t.content-traceTurn
	if end, err := t.enc.opt.Crew.Turn(t.ctx, bytes); err == nil {
		t.endTurn = end
	}
}

// looksDeep reports whether there is time for the searches that go beyond the model's answer: for slices and moved rows.
func (ep *epoch) looksDeep(c *VolumeChange) bool {
	s := ep.sensitivityOf(c)
	return c.Old != nil && (s == Thorough || s == Balanced && ep.enc.pace != Hurried)
}

// source implements sources.
func (t *tracer) source(v ident.VolumeID) (number int, old View, ok bool) {
	i, ok := t.byID[v]
	return i, t.changes[i].Old, ok && t.changes[i].Old != nil
}

// volume leaves the trails of c in found, sorted and not overlapping.
func (t *tracer) volume(c *VolumeChange) {
	t.change, t.runs, t.found, t.ends, t.orphans, t.loaded = c, dataRuns(c.Extents), nil, nil, nil, span{}
	t.taken = make(map[int64]bool)
	for _, e := range t.enc.looseEnds[c.Volume] {
		if e.age++; e.age < looseEpochs {
			e.tried = 0
			t.ends = append(t.ends, e)
		}
	}
	t.join()
	for _, r := range t.runs {
		if !t.taken[r.off] {
			t.sweep(r, false)
		}
	}
	t.join()
	slices.SortFunc(t.found, func(a, b trail) int { return cmp.Compare(a.off, b.off) })
	apart := t.found[:0]
	for _, x := range t.found {
		if len(apart) == 0 || x.off >= apart[len(apart)-1].end {
			apart = append(apart, x)
		}
	}
	t.found = apart
}

// dataRuns are the runs of leaf blocks that extents other than zeroes touch, but for short ones.
func dataRuns(xs []Extent) (runs []span) {
	var r span
	for _, x := range xs {
		if x.Zero {
			continue
		}
		if blockFloor(x.Off) > r.end {
			r.off = blockFloor(x.Off)
		}
		r.end = blockCeil(x.Off + x.Len)
		if n := len(runs); n > 0 && runs[n-1].off == r.off {
			runs[n-1] = r
		} else if r.end-r.off >= traceRunMin {
			runs = append(runs, r)
		}
	}
	return runs
}

// runFrom is the first run that ends after at.
func (t *tracer) runFrom(at int64) (span, bool) {
	if i := sort.Search(len(t.runs), func(i int) bool { return t.runs[i].end > at }); i < len(t.runs) {
		return t.runs[i], true
	}
	return span{}, false
}

// read returns n new bytes from at on, two leaf blocks at most, valid until the next call. What can not be read is zeroes: the job will tell.
func (t *tracer) read(at int64, n int) []byte {
	if at < t.loaded.off || at+int64(n) > t.loaded.end {
		b := t.buf[:]
		if n == traceSample || at < t.loaded.off || at > t.loaded.end {
			b = b[:n]
		}
		if t.loaded = (span{at, at + int64(len(b))}); readView(t.change.New, b, t.change.Volume, at) != nil {
			clear(b)
		}
	}
	return t.buf[at-t.loaded.off:][:n]
}

func (t *tracer) dense(at int64) bool { return sampleEntropy(t.read(at, traceSample)) >= denseBits }

// spent reports whether no more streams are followed.
func (t *tracer) spent() bool {
	return t.content <= 0 || len(t.found) >= traceTrails || t.ctx.Err() != nil
}

// sweep follows the streams that begin in s, and notes orphans. after: a stream ends where s begins. It takes samples, and looks at every byte only
// where dense bytes begin: so it reads next to nothing of text, of programs, and of random bytes.
func (t *tracer) sweep(s span, after bool) {
	near, wasDense := s.off, false
	if _, header := firstMember(t.read(s.off, traceSample), 1); header {
		t.looks, after = max(t.looks, traceNear), true
	}
	if after || t.looks > 0 && t.dense(s.off) {
		near += traceNear
	}
	for at := s.off; at < s.end && t.looks > 0 && t.patience > 0 && !t.spent(); {
		if at >= near {
			next := min(blockFloor(at)+traceStride, s.end-2*blockSize) // the last block of a file is not full
			if next <= at {
				return
			}
			if dense := t.dense(next); !dense || wasDense {
				at, wasDense = next, dense
				continue
			}
			near = next + blockSize
		}
		n := int(blockSize - at%blockSize)
		m, ok := firstMember(t.read(at, n+blockSize), n)
		if n == blockSize {
			dense := t.dense(at)
			if dense && !wasDense {
				t.orphans = append(t.orphans, at)
			}
			wasDense = dense && at > s.off && !endsFile(t.read(at, n)) // the first block may be the last of a file that has grown
		}
		if ok {
			n = m.body
		}
		at, t.looks = at+int64(n), t.looks-int64(n)
		switch {
		case !ok:
		case t.taken[at]:
			return // and what comes after it was swept then
		case m.deflated:
			t.reader.Resume(streamStart)
			at, wasDense = t.follow(looseEnd{at: at, from: streamStart}, s.end, true)
			near = max(near, at+traceNear)
		case at+m.size < s.end:
			at += m.size
			near = max(near, at+traceNear)
		}
	}
}
