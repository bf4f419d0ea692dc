package codec

import (
	"encoding/binary"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// match is a range of n bytes at window offset at that is encoded as a copy instead of a literal.
type match struct {
	at, n int
	op    uint8 // opSelf, opZero, opInner, or opNear for any displaced copy
	from  origin
	fresh bool   // found through the index or the results stream, not a recent origin
	inner *inner // with opInner
}

// share is the key under which column bytes are attributed to a volume, class and encoding.
type share struct {
	volume   int
	class    classify.Class
	encoding Encoding
}

// frameContent is the content of a frame before compression.
type frameContent struct {
	fresh    []ident.VolumeID // volumes that this frame adds to the epoch's volume table
	segments int
	cols     columns
}

// frameWriter builds frames from chunks, one frame at a time. Volumes keep their numbers for the whole epoch.
type frameWriter struct {
	frameContent
	numbers map[ident.VolumeID]int
	recent  recent
	shares  map[share]*[numColumns]int

	own    [numColumns][]byte // a column's own buffer, set aside while the column aliases the content
	stable bool               // the content of the current chunk stays unchanged until the frame is closed

	corrector corrector

	known  []leaf.Leaf // old leaves of the blocks that the frame touches, in order
	seg    segment
	rest   uint8 // class of tokens that begin no chunk: classSame, or classInner within a deflate stream
	pass   int   // pass, volume and end describe the frame's last chunk, where the next gap starts
	volume int
	end    int64
}

// segment is the part of a frame that one pair of digests guards.
type segment struct {
	open        bool
	tokens      int
	touched     int64 // leaf blocks of data chunks, bytes
	zero        int64 // leaf blocks of zero chunks, bytes
	base, after []byte
}

func (w *frameWriter) startEpoch() {
	w.numbers = make(map[ident.VolumeID]int)
	w.seg = segment{base: w.seg.base[:0], after: w.seg.after[:0]} // a failed epoch may have left a segment open
	w.startFrame()
}

func (w *frameWriter) startFrame() {
	for i, b := range w.own {
		if b != nil {
			w.cols[i], w.own[i] = b, nil
		}
	}
	w.cols.reset()
	w.fresh, w.known = w.fresh[:0], w.known[:0]
	w.recent, w.corrector = recent{}, corrector{}
	w.shares = make(map[share]*[numColumns]int)
	w.segments, w.pass, w.volume, w.end = 0, 0, -1, 0
}

// number returns the number of a volume in the epoch's table, and adds the volume if necessary.
func (w *frameWriter) number(v ident.VolumeID) int {
	n, ok := w.numbers[v]
	if !ok {
		n = len(w.numbers)
		w.numbers[v] = n
		w.fresh = append(w.fresh, v)
	}
	return n
}

// empty reports whether nothing is in the frame yet.
func (w *frameWriter) empty() bool {
	return w.segments == 0 && !w.seg.open && len(w.cols[colNotices]) == 0
}

// begin ensures that a segment is open for a chunk of volume v. touched and zero are the bytes of leaf blocks that the
// chunk covers with data and with zeroes.
func (w *frameWriter) begin(pass int, v ident.VolumeID, touched, zero int64) {
	n := w.number(v)
	if w.seg.open && (w.pass != pass || w.volume != n || w.seg.touched+touched > MaxSegmentBytes ||
		w.seg.zero+zero > MaxSegmentZero) {
		w.closeSegment()
	}
	if w.pass != pass || w.volume != n {
		w.pass, w.volume, w.end = pass, n, 0
	}
	w.seg.open = true
	w.seg.touched += touched
	w.seg.zero += zero
}

// leaves records the old and new leaf of the next block in the open segment.
func (w *frameWriter) leaves(before, after leaf.Leaf) {
	w.known = append(w.known, before)
	w.seg.base = binary.LittleEndian.AppendUint64(w.seg.base, uint64(before))
	w.seg.after = binary.LittleEndian.AppendUint64(w.seg.after, uint64(after))
}

func (w *frameWriter) closeSegment() {
	if !w.seg.open {
		return
	}
	c := &w.cols
	c.uvarint(colSegments, uint64(w.volume)<<1|uint64(w.pass))
	c.uvarint(colSegments, uint64(w.seg.tokens))
	c[colSegments] = binary.LittleEndian.AppendUint64(c[colSegments], xxh3.Hash(w.seg.base))
	c[colSegments] = binary.LittleEndian.AppendUint64(c[colSegments], xxh3.Hash(w.seg.after))
	w.segments++
	w.seg = segment{base: w.seg.base[:0], after: w.seg.after[:0]}
}

// sizes is the length of each column now.
func (w *frameWriter) sizes() (n [numColumns]int) {
	for i := range w.cols {
		n[i] = len(w.cols[i])
	}
	return n
}

// account attributes the growth of the columns since the sizes in before to a class and encoding.
func (w *frameWriter) account(class classify.Class, e Encoding, before [numColumns]int) {
	k := share{w.volume, class, e}
	s := w.shares[k]
	if s == nil {
		s = new([numColumns]int)
		w.shares[k] = s
	}
	for i := range w.cols {
		s[i] += len(w.cols[i]) - before[i]
	}
}

// zeroChunk writes a chunk of n zeroes at off.
func (w *frameWriter) zeroChunk(off, n int64) {
	before := w.sizes()
	w.cols.uvarint(colGaps, uint64(off-w.end))
	w.token(opZero, uint8(classify.ZeroBlock), nil, false, n)
	w.end = off + n
	w.account(classify.ZeroBlock, EncodedZero, before)
}

// dataChunk writes a chunk with the content new at volume offset off. matches must be sorted, and base is the window
// offset of new[0]. It returns the chunk's encoding and the bytes added to each column.
func (w *frameWriter) dataChunk(off int64, class classify.Class, new []byte, base int, matches []match) (e Encoding, got [numColumns]int) {
	before := w.sizes()
	w.chunk(off, class, new, base, matches)
	return w.accountChunk(class, len(new), matches, before)
}

// chunk is dataChunk without the statistics.
func (w *frameWriter) chunk(off int64, class classify.Class, new []byte, base int, matches []match) {
	w.cols.uvarint(colGaps, uint64(off-w.end))
	w.rest = classSame
	w.tokens(uint8(class), new, base, matches)
	w.end = off + int64(len(new))
}

// accountChunk attributes the growth of the columns since the sizes in before to a chunk of n bytes. Its results are those of dataChunk.
func (w *frameWriter) accountChunk(class classify.Class, n int, matches []match, before [numColumns]int) (e Encoding, got [numColumns]int) {
	got = w.sizes()
	for i := range got {
		got[i] -= before[i]
	}
	e = encodingOf(n, matches, got[colRaw] > got[colData])
	w.account(class, e, before)
	return e, got
}

// tokens writes the tokens for new. The arguments are as for dataChunk, and begin is the class of the first token.
func (w *frameWriter) tokens(begin uint8, new []byte, base int, matches []match) {
	at := 0
	for i := range matches {
		m := &matches[i]
		begin = w.literal(begin, new[at:m.at-base], m)
		at = m.at - base + m.n
	}
	if at < len(new) {
		w.literal(begin, new[at:], nil)
	}
}

// literal writes the bytes lit and then the copy m, if any. begin is the class that the first token carries.
func (w *frameWriter) literal(begin uint8, lit []byte, m *match) uint8 {
	for len(lit) > 0 {
		n, raw := probe(lit)
		if n == len(lit) && m != nil {
			w.copy(begin, lit, raw, m)
			return w.rest
		}
		w.token(opNone, begin, lit[:n], raw, 0)
		begin, lit = w.rest, lit[n:]
	}
	if m != nil {
		w.copy(begin, nil, false, m)
	}
	return w.rest
}

// copy writes a token with a copy, and picks the cheapest way to name its source.
func (w *frameWriter) copy(begin uint8, lit []byte, raw bool, m *match) {
	if m.op == opInner {
		w.token(opInner, begin, lit, raw, int64(m.n))
		w.cols.uvarint(colSources, uint64(m.inner.kind))
		if m.inner.kind == innerSlice {
			w.slice(m.inner)
			return
		}
		w.cols.uvarint(colSources, uint64(len(m.inner.content)))
		if m.inner.kind == innerExtInodes {
			w.cols.uvarint(colSources, zigzag(m.inner.from.disp-w.lastDisp()))
			w.recent.push(m.inner.from)
		}
		stable := w.stable
		w.rest, w.stable = classInner, false
		w.tokens(classInner, m.inner.content, 0, m.inner.matches)
		if m.inner.kind == innerApproximate {
			w.corrections(m.inner)
		}
		w.rest, w.stable = classSame, stable
		return
	}
	if m.op != opNear {
		w.token(m.op, begin, lit, raw, int64(m.n))
		return
	}
	for i := range w.recent {
		if w.recent[i] == m.from {
			w.recent.use(i)
			w.token(opLast+uint8(i), begin, lit, raw, int64(m.n))
			return
		}
	}
	diff := m.from.disp - w.lastDisp()
	switch {
	case m.from.volume == resultsVolume:
		w.cols.uvarint(colSources, uint64(-m.from.disp))
		w.token(opResults, begin, lit, raw, int64(m.n))
	case m.from.volume != w.volume:
		w.cols.uvarint(colSources, uint64(m.from.volume))
		w.cols.uvarint(colSources, zigzag(m.from.disp))
		w.token(opOther, begin, lit, raw, int64(m.n))
	case diff%blockSize == 0:
		w.cols.uvarint(colSources, zigzag(diff/blockSize))
		w.token(opPage, begin, lit, raw, int64(m.n))
	default:
		w.cols.uvarint(colSources, zigzag(diff))
		w.token(opNear, begin, lit, raw, int64(m.n))
	}
	w.recent.push(m.from)
}

// lastDisp returns the displacement that a new displacement in the same volume is encoded relative to.
func (w *frameWriter) lastDisp() int64 {
	if w.recent[0].volume == w.volume {
		return w.recent[0].disp
	}
	return 0
}

// token writes one token.
func (w *frameWriter) token(op, begin uint8, lit []byte, raw bool, n int64) {
	c := &w.cols
	ctl, col := op|begin<<classShift, colData
	if raw {
		ctl, col = ctl|flagRaw, colRaw
	}
	c[colControl] = append(c[colControl], ctl)
	c.uvarint(colLiterals, uint64(len(lit)))
	w.put(col, lit)
	if op != opNone {
		c.uvarint(colCopies, uint64(n))
	}
	w.seg.tokens++
}

// put appends literal bytes to column i. As long as the whole column is one contiguous range of stable content, the
// column aliases that content instead of copying it.
func (w *frameWriter) put(i int, lit []byte) {
	col := w.cols[i]
	n := len(col)
	switch {
	case len(lit) == 0:
	case w.own[i] == nil && (n > 0 || !w.stable):
		w.cols[i] = append(col, lit...)
	case w.own[i] == nil:
		w.cols[i], w.own[i] = lit, append(col, 0)[:0]
	case w.stable && cap(col) >= n+len(lit) && &col[:n+1][n] == &lit[0]:
		w.cols[i] = col[:n+len(lit)]
	default:
		w.cols[i] = append(append(w.own[i][:0], col...), lit...)
		w.own[i] = nil
	}
}

// notice records that the host rewrote some leaf blocks in [off, off+n) without changing them. blocks is their number.
func (w *frameWriter) notice(v ident.VolumeID, off, n, blocks int64) {
	w.closeSegment()
	c := &w.cols
	before := w.sizes()
	w.volume = w.number(v)
	c.uvarint(colNotices, uint64(w.volume))
	c.uvarint(colNotices, uint64(off))
	c.uvarint(colNotices, uint64(n))
	c.uvarint(colNotices, uint64(blocks))
	w.account(classify.ZeroBlock, EncodedNotice, before)
}

// appendTo appends the payload of the frame, whose last segment is closed, to dst.
func (w *frameContent) appendTo(dst, scratch []byte, frameType uint8, e [numColumns]engine.Squeeze) (out, kept []byte, size [numColumns]int) {
	dst = binary.AppendUvarint(dst, uint64(len(w.fresh)))
	for _, v := range w.fresh {
		dst = append(dst, v.UUID[:]...)
	}
	dst = binary.AppendUvarint(dst, uint64(w.segments))
	return w.cols.appendTo(dst, scratch, frameType, e)
}
