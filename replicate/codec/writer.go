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

// frameWriter builds frames from chunks, one frame at a time. Volumes keep their numbers for the
// whole epoch.
//
// For each chunk, a job calls begin, then leaves for each block, and then dataChunk or zeroChunk.
// tokenwriter.go writes the tokens.
type frameWriter struct {
	frameContent
	numbers map[ident.VolumeID]int
	recent  recent
	shares  map[share]*[numColumns]int

	aliases [numColumns]columnAlias
	stable  bool // the content of the current chunk stays unchanged until the frame is closed, so columns may alias it

	corrector corrector

	known      []leaf.Leaf // old leaves of the blocks that the frame touches, in order
	seg        segment
	laterClass uint8 // the class field of tokens that begin no chunk: classSame, or classInner for inner tokens

	// The frame's last chunk. The gap before the next chunk is counted from its end.
	pass   int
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
	for i, alias := range w.aliases {
		if alias.active {
			w.cols[i] = alias.buffer
			w.aliases[i] = columnAlias{}
		}
	}

	w.cols.reset()
	w.fresh = w.fresh[:0]
	w.known = w.known[:0]
	w.recent = recent{}
	w.corrector = corrector{}
	w.shares = make(map[share]*[numColumns]int)
	w.segments = 0
	w.moveTo(0, -1) // no volume has this number
}

// moveTo makes the next gap count from the start of a volume.
func (w *frameWriter) moveTo(pass, volume int) {
	w.pass = pass
	w.volume = volume
	w.end = 0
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

// begin ensures that a segment is open for a chunk of volume v. touched and zero are the bytes of
// leaf blocks that the chunk covers with data and with zeroes.
func (w *frameWriter) begin(pass int, v ident.VolumeID, touched, zero int64) {
	volume := w.number(v)
	switch {
	case w.pass != pass || w.volume != volume: // a segment belongs to one pass over one volume
		w.closeSegment()
		w.moveTo(pass, volume)
	case w.seg.touched+touched > MaxSegmentBytes, w.seg.zero+zero > MaxSegmentZero: // the decoder refuses a larger segment
		w.closeSegment()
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

// closeSegment writes the header of the open segment, if there is one.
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

// dataChunk writes a chunk with content at volume offset off. matches must be sorted, and base is
// the window offset of content[0]. It returns the chunk's encoding and the bytes added to each
// column.
func (w *frameWriter) dataChunk(off int64, class classify.Class, content []byte, base int, matches []match) (e Encoding, got [numColumns]int) {
	before := w.sizes()
	w.chunk(off, class, content, base, matches)
	return w.accountChunk(class, len(content), matches, before)
}

// chunk is dataChunk without the statistics.
func (w *frameWriter) chunk(off int64, class classify.Class, content []byte, base int, matches []match) {
	w.cols.uvarint(colGaps, uint64(off-w.end))
	w.laterClass = classSame
	w.tokens(uint8(class), content, base, matches)
	w.end = off + int64(len(content))
}

// accountChunk attributes the growth of the columns since the sizes in before to a chunk of n
// bytes. Its results are those of dataChunk.
func (w *frameWriter) accountChunk(class classify.Class, n int, matches []match, before [numColumns]int) (e Encoding, got [numColumns]int) {
	got = w.sizes()
	for i := range got {
		got[i] -= before[i]
	}
	e = encodingOf(n, matches, got[colRaw] > got[colData])
	w.account(class, e, before)
	return e, got
}

// notice records that the host rewrote some leaf blocks in [off, off+n) without changing them.
// blocks is their number.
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
