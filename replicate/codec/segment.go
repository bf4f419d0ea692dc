package codec

import (
	"bytes"
	"encoding/binary"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/leaf"
)

// segment decodes one segment and emits its chunks. last is the volume and pass of the segment
// before it in the frame.
func (d *decoder) segment(last int) (int, error) {
	head, tokens, digests, err := d.frame.segment()
	if err != nil {
		return 0, err
	}
	if head>>1 >= uint64(len(d.table)) {
		return 0, corrupt("segment of volume %d of %d", head>>1, len(d.table))
	}
	if err := d.enter(int(head&1), int(head>>1), last != int(head)); err != nil {
		return 0, err
	}

	for tokens > 0 {
		used, err := d.chunk(tokens)
		if err != nil {
			return 0, err
		}
		tokens -= used
	}

	if err := d.check(digests); err != nil {
		return 0, err
	}
	return int(head), d.emit()
}

// enter starts a segment, and checks that the segments of the epoch are ordered by pass and then by
// volume.
func (d *decoder) enter(pass, volume int, fresh bool) error {
	if pass < d.pass {
		return corrupt("pass %d after pass %d", pass, d.pass)
	}

	if pass != d.pass || volume != d.volume {
		if pass == d.pass && volume < d.volume {
			return corrupt("volume %d after volume %d", volume, d.volume)
		}
		d.pass, d.volume, d.end = pass, volume, 0
	}

	if fresh {
		d.gapFrom = 0
	}

	d.chunks, d.old, d.new = d.chunks[:0], d.old[:0], d.new[:0]
	d.leaves, d.base, d.after, d.sources = d.leaves[:0], d.base[:0], d.after[:0], d.sources[:0]
	d.touched, d.zeroed = 0, 0
	return nil
}

// chunk decodes one chunk of at most n tokens, and returns the number of tokens consumed.
func (d *decoder) chunk(n uint64) (used uint64, err error) {
	length, self, _, err := d.frame.span(n)
	if err != nil {
		return 0, err
	}

	d.prefetcher.lead--
	gap, err := d.frame.uvarint(colGaps)
	if err != nil {
		return 0, err
	}

	off := d.gapFrom + int64(min(gap, MaxOffset))
	if err := d.advance(off, length); err != nil {
		return 0, err
	}

	t, err := d.frame.next()
	if err != nil {
		return 0, err
	}
	if t.class >= classify.NumClasses {
		return 0, corrupt("a segment begins with a token of class %d", t.class)
	}

	c := Chunk{Volume: d.table[d.volume], Off: off, Len: length, Class: classify.Class(t.class)}
	if c.Class == classify.ZeroBlock {
		if t.op != opZero || t.lit != 0 || int64(t.copy) != length {
			return 0, corrupt("zero chunk with a token that does not zero the whole chunk")
		}
		return 1, d.zeroChunk(c)
	}

	return d.dataChunk(c, t, n, self)
}

// advance validates the range of the next chunk and moves the position to its end.
func (d *decoder) advance(off, length int64) error {
	limit := int64(MaxOffset)
	if d.to.Size != nil {
		limit = d.to.Size(d.table[d.volume])
	}

	switch {
	case length <= 0 || off+length > limit:
		return corrupt("chunk of %d bytes at %d of volume %s, which ends at %d", length, off, d.table[d.volume], limit)
	case blockFloor(off) < blockCeil(d.end):
		return corrupt("chunk at %d in a leaf block that was done at %d", off, d.end)
	}

	d.end, d.gapFrom = off+length, off+length
	return nil
}

// dataChunk decodes a data chunk of at most n tokens, the first of which is t. self is true if any
// token copies from the old content at the same address.
func (d *decoder) dataChunk(c Chunk, t token, n uint64, self bool) (used uint64, err error) {
	lo := blockFloor(c.Off)
	hull := blockCeil(c.Off+c.Len) - lo
	if d.touched += hull; d.touched > MaxSegmentBytes {
		return 0, corrupt("segment of more than %d bytes", MaxSegmentBytes)
	}
	if t.op == opNone && int64(t.lit) == hull {
		return 1, d.wholeChunk(c, t)
	}

	at := len(d.old)
	d.old, d.new = extended(d.old, hull), extended(d.new, hull)
	a, b := at+int(c.Off-lo), at+int(c.Off-lo+c.Len)

	needed := self || c.Len < hull
	before, err := d.replaced(d.old[at:], lo, needed)
	if err != nil {
		return 0, err
	}

	if needed {
		copy(d.new[at:a], d.old[at:])
		copy(d.new[b:], d.old[b:])
	}

	d.chunks = append(d.chunks, decoded{chunk: c, at: at})

	old, out := d.old[a:b], d.new[a:b]
	stream := d.results.total - lo
	for pos := int64(0); ; {
		if t.op == opInner {
			n, err := d.deflated(t, out[pos:], c.Off+pos, stream)
			if err != nil {
				return 0, err
			}
			used += n
		} else if err := d.apply(t, out[pos:], old[pos:], c.Off+pos, stream); err != nil {
			return 0, err
		}

		pos += int64(t.lit + t.copy)
		used++
		if pos == c.Len {
			break
		}
		if t, err = d.frame.next(); err != nil {
			return 0, err
		}
		if t.class != classSame {
			return 0, corrupt("token of class %d within a chunk", t.class)
		}
	}

	if used > n {
		return 0, corrupt("chunk of %d tokens, %d are left", used, n)
	}

	d.results.add(d.new[at:])
	scheme := d.scheme()
	for i := int64(0); i < hull; i += blockSize {
		d.pair(lo+i, before[i/blockSize], scheme.Of((lo+i)/blockSize, d.new[at+int(i):][:blockSize]))
	}

	return used, nil
}

// wholeChunk decodes a chunk of whole leaf blocks that consists of a single literal, without
// copying the literal into d.new.
func (d *decoder) wholeChunk(c Chunk, t token) error {
	lit, err := d.frame.literal(t)
	if err != nil {
		return err
	}

	at := len(d.old)
	grown := extended(d.old, c.Len)
	d.old = grown[:at]

	before, err := d.replaced(grown[at:], c.Off, false)
	if err != nil {
		return err
	}

	d.chunks = append(d.chunks, decoded{chunk: c, whole: lit})
	d.results.add(lit)
	scheme := d.scheme()
	for i := int64(0); i < c.Len; i += blockSize {
		d.pair(c.Off+i, before[i/blockSize], scheme.Of((c.Off+i)/blockSize, lit[i:i+blockSize]))
	}

	return nil
}

// extended returns b lengthened by n bytes of unspecified content.
func extended(b []byte, n int64) []byte {
	if int64(cap(b)-len(b)) < n {
		b = append(make([]byte, 0, max(int64(len(b))+n, min(2*int64(cap(b)), MaxSegmentBytes))), b...)
	}
	return b[:int64(len(b))+n]
}

// apply writes the output of token t to the start of out, which is at volume offset off and at
// position off + stream in the results stream. old is the old content at off; it may be nil unless
// t is an opSelf.
func (d *decoder) apply(t token, out, old []byte, off, stream int64) error {
	lit, err := d.frame.literal(t)
	if err != nil {
		return err
	}

	copy(out, lit)

	out, off = out[t.lit:][:t.copy], off+int64(t.lit)
	switch t.op {
	case opNone:
		return nil
	case opSelf:
		copy(out, old[t.lit:])
		return nil
	case opZero:
		clear(out)
		return nil
	}

	p, err := d.frame.source(t, d.volume)
	if err != nil {
		return err
	}

	if p.volume == resultsVolume {
		src := off + stream + p.disp
		if !d.results.has(src, int64(t.copy)) {
			return corrupt("copy of %d bytes of the stream of results at %d, which has %d", t.copy, src, d.results.total)
		}
		return d.results.ReadAt(out, src)
	}

	src := off + p.disp
	if p.volume >= len(d.table) || src < 0 || src > MaxOffset {
		return corrupt("copy of %d bytes from volume %d at %d", t.copy, p.volume, src)
	}

	d.sources = append(d.sources, sourceRange{p.volume, src, int64(t.copy)})
	return d.copyOld(p.volume, out, src)
}

// zeroStep is the number of bytes of old content read at a time for a zero chunk.
const zeroStep = 256 << 10

// zeroChunk records the old leaves of the blocks that a zero chunk covers. The chunk must cover
// whole leaf blocks, except at the end of the volume.
func (d *decoder) zeroChunk(c Chunk) error {
	hull := blockCeil(c.Off+c.Len) - c.Off
	if d.zeroed += hull; c.Off%blockSize != 0 || d.zeroed > MaxSegmentZero {
		return corrupt("zero chunk of %d bytes at %d", c.Len, c.Off)
	}

	c.Zero = true
	d.chunks = append(d.chunks, decoded{chunk: c})
	buf := d.scratch[:0]
	if cap(buf) < zeroStep {
		buf = make([]byte, 0, zeroStep)
	}

	d.scratch = buf

	for done := int64(0); done < hull; {
		p := buf[:min(zeroStep, hull-done)]
		before, err := d.replaced(p, c.Off+done, done+int64(len(p)) > c.Len)
		if err != nil {
			return err
		}
		for i, l := range before {
			d.pair(c.Off+done+int64(i)*blockSize, l, 0)
		}
		if done += int64(len(p)); done == hull && c.Len < hull && !leaf.IsZero(p[int64(len(p))-(hull-c.Len):]) {
			return corrupt("zero chunk of %d bytes at %d ends within a block that is not zero", c.Len, c.Off)
		}
	}

	return nil
}

// pair records the old and new leaf of the block at off.
func (d *decoder) pair(off int64, before, after leaf.Leaf) {
	d.base = binary.LittleEndian.AppendUint64(d.base, uint64(before))
	d.after = binary.LittleEndian.AppendUint64(d.after, uint64(after))
	d.leaves = append(d.leaves, leafPair{uint64(off / blockSize), before, after})
}

// check compares the digests of the decoded segment with those that the encoder wrote.
func (d *decoder) check(want []byte) error {
	base := binary.LittleEndian.AppendUint64(nil, xxh3.Hash(d.base))
	if n := d.frame.baseDigest; !bytes.Equal(base[:n], want[:n]) && len(d.chunks) > 0 {
		first, last := d.chunks[0].chunk, d.chunks[len(d.chunks)-1].chunk
		return &BaseMismatchError{d.table[d.volume], first.Off, last.Off + last.Len - first.Off}
	}

	if got, want := xxh3.Hash(d.after), binary.LittleEndian.Uint64(want[d.frame.baseDigest:]); got != want {
		if len(d.sources) > 0 {
			return d.sourceMismatch()
		}
		return corrupt("result digest of volume %s is %016x, want %016x", d.table[d.volume], got, want)
	}

	return nil
}

// sourceMismatch returns a BaseMismatchError for the range that spans all copy sources in the
// volume of the first source.
func (d *decoder) sourceMismatch() error {
	s := d.sources[0]
	lo, hi := s.off, s.off+s.len
	for _, o := range d.sources {
		if o.volume == s.volume {
			lo, hi = min(lo, o.off), max(hi, o.off+o.len)
		}
	}
	return &BaseMismatchError{d.table[s.volume], lo, hi - lo}
}

// emit passes the chunks of a verified segment to the Target.
func (d *decoder) emit() error {
	if d.to.Leaf != nil {
		for _, l := range d.leaves {
			if err := d.to.Leaf(d.table[d.volume], l.index, l.before, l.after); err != nil {
				return err
			}
		}
	}

	for i := range d.chunks {
		c := d.chunks[i].chunk
		switch whole := d.chunks[i].whole; {
		case whole != nil:
			c.Data = whole[:c.Len:c.Len]
		case !c.Zero:
			c.Data = d.new[d.chunks[i].at+int(c.Off%blockSize):][:c.Len:c.Len]
			c.Whole = d.new[d.chunks[i].at:][:blockCeil(c.Off+c.Len)-blockFloor(c.Off)]
		}
		if err := d.to.Emit(c); err != nil {
			return err
		}
	}

	return nil
}
