package codec

import (
	"cmp"
	"context"
	"slices"
	"sort"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec/deflate"
)

// The deflate stream of a gzip or zip file can only be decoded from its beginning, and may be
// spread over many extents, pieces and epochs. Before the pieces are encoded, a tracer therefore
// finds such streams (this file) and decodes them (follow.go). Where the index knows their
// uncompressed content, it records trails, from which any job can resume decoding independently
// (slices.go). All of this is best effort: a stream that is missed or unreadable is sent as
// ordinary bytes.
//
// The tracer guesses the next extent of a stream without reading the file system. A wrong guess
// soon decodes to a match that could have been longer, which these compressors never emit.
const (
	traceRunMin = 3 * blockSize // shorter runs of written blocks are ignored
	traceStride = 128 << 10     // distance between samples
	traceSample = 512
	traceNear   = 16 << 10 // bytes searched in full after the start of a run or the end of a stream
	denseBits   = 7        // entropy, in bits per byte, from which a sample is dense and may be compressed data

	// Budgets for unsuccessful work per epoch, in bytes. Each is increased by 1/traceShare of the
	// epoch's size.
	traceLooks     = 1 << 20 // bytes searched for headers, or tried as the next extent of a stream
	traceUnmatched = 1 << 20 // uncompressed content that the index does not know
	traceShare     = 128

	// Overall budgets per epoch. The gateway and every node recompress the content of trails at
	// about the speed of gzip, which adds to the lag.
	traceContent = 1 << 30  // uncompressed bytes decoded
	traceEven    = 64 << 20 // uncompressed bytes in trails, unless the link is the bottleneck or the effort is Thorough
	traceTurn    = 16 << 20 // uncompressed bytes decoded before yielding the CPU
	traceTrails  = 1 << 17
)

// trail is a byte range of a volume that belongs to one deflate stream.
type trail struct {
	off, end int64
	from     *deflate.Reader // decoder state at off; read-only
}

// span is the bytes [off, end) of a volume.
type span struct{ off, end int64 }

// tracer finds the trails of one epoch, one volume at a time.
type tracer struct {
	*epoch
	*traceSpace
	ctx              context.Context
	looks, unmatched int64 // remaining bytes of traceLooks and traceUnmatched
	content, even    int64 // remaining bytes of traceContent and traceEven
	endTurn          func()
	turnUntil        int64 // value of content at which to yield the CPU

	change     *VolumeChange
	runs       []span
	found      []trail
	ends       []openStream
	headerless []int64        // blocks where dense data begins without a header; candidates for a stream's next extent
	taken      map[int64]bool // offsets from which a stream has been followed
	loaded     span           // the range held in buf
}

// traceSpace holds the reusable buffers of a tracer.
type traceSpace struct {
	reader  deflate.Reader
	matcher *matcher
	buf     [traceNear + blockSize]byte
}

var traceSpaces = newKept(func() *traceSpace { return &traceSpace{matcher: newMatcher(nil)} })

// trace sets ep.trails and returns the streams that may continue in a later epoch. The only errors
// are those of ctx.
func (ep *epoch) trace(ctx context.Context) (map[ident.VolumeID][]openStream, error) {
	e := ep.enc
	if e.frameType < sliceFrameType || e.index == nil {
		return nil, nil
	}

	var bytes int64
	for _, p := range ep.pieces {
		bytes += p.bytes
	}

	if bytes < traceRunMin || !slices.ContainsFunc(ep.changes, func(c VolumeChange) bool { return ep.looksDeep(&c) }) {
		return e.openStreams, nil
	}

	t := tracer{
		epoch:      ep,
		traceSpace: traceSpaces.get(),
		ctx:        ctx,
		looks:      traceLooks + bytes/traceShare,
		unmatched:  traceUnmatched + bytes/traceShare,
		content:    traceContent,
		even:       traceEven,
		endTurn:    func() {},
	}

	t.turn(bytes / traceShare)
	t.matcher.start(e.index, &t)
	defer func() {
		t.endTurn()
		t.matcher.start(nil, nil)
		traceSpaces.put(t.traceSpace)
	}()

	ends := make(map[ident.VolumeID][]openStream)
	ep.trails = make(map[int][]trail)

	for i := range ep.changes {
		if c := &ep.changes[i]; ep.looksDeep(c) {
			t.volume(c)
			ep.trails[i], ends[c.Volume] = t.found, t.ends
		}
	}

	return ends, ctx.Err()
}

// turn yields the CPU and waits for it again. This fails only if the context is done, which spent
// then reports.
func (t *tracer) turn(bytes int64) {
	t.endTurn()
	t.endTurn, t.turnUntil = func() {}, t.content-traceTurn
	if end, err := t.enc.opt.Crew.AcquireCPU(t.ctx, bytes); err == nil {
		t.endTurn = end
	}
}

// looksDeep reports whether there is time for the searches beyond the model's answer: those for
// slices, programs and moved rows.
func (ep *epoch) looksDeep(c *VolumeChange) bool {
	s := ep.sensitivityOf(c)
	return c.Old != nil && (s == Thorough || (s == Balanced && ep.enc.effort.allowsDeepSearches()))
}

// source implements sources.
func (t *tracer) source(v ident.VolumeID) (number int, old View, ok bool) {
	i, ok := t.byID[v]
	return i, t.changes[i].Old, ok && t.changes[i].Old != nil
}

// volume stores the trails of c in t.found, sorted and not overlapping.
func (t *tracer) volume(c *VolumeChange) {
	t.change, t.runs, t.found, t.ends, t.headerless, t.loaded = c, dataRuns(c.Extents), nil, nil, nil, span{}
	t.taken = make(map[int64]bool)

	for _, e := range t.enc.openStreams[c.Volume] {
		if e.age++; e.age < openStreamEpochs {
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

// dataRuns returns the runs of leaf blocks that non-zero extents touch, omitting runs shorter than
// traceRunMin.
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

// read returns n bytes of new content at offset at, at most two leaf blocks, valid until the next
// call. Unreadable content is returned as zeroes; the job that encodes it reports the error.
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

// spent reports whether the tracer must stop, because a budget is used up or the context is done.
func (t *tracer) spent() bool {
	return t.content <= 0 || len(t.found) >= traceTrails || t.ctx.Err() != nil
}

// sweep follows the streams that begin in s, and records headerless blocks. after means that a
// stream ends where s begins. sweep takes samples and searches every byte only where dense data
// begins, so it reads very little of text, executables and random data.
func (t *tracer) sweep(s span, after bool) {
	near, wasDense := s.off, false
	if _, header := firstMember(t.read(s.off, traceSample), 1); header {
		t.looks, after = max(t.looks, traceNear), true
	}
	if after || t.looks > 0 && t.dense(s.off) {
		near += traceNear
	}

	for at := s.off; at < s.end && t.looks > 0 && t.unmatched > 0 && !t.spent(); {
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
				t.headerless = append(t.headerless, at)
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
			return // the bytes after that stream were swept when it was followed
		case m.deflated:
			t.reader.Resume(streamStart)
			at, wasDense = t.follow(openStream{at: at, from: streamStart}, s.end, true)
			near = max(near, at+traceNear)
		case at+m.size < s.end:
			at += m.size
			near = max(near, at+traceNear)
		}
	}
}
