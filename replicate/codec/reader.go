package codec

import (
	"fmt"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
)

// frameReader parses the columns of a frame, token by token.
type frameReader struct {
	cols     columns
	segments uint64
	recent   recent
	buffers  *columns // buffers for decompressed columns

	baseDigest int // length of a segment's base digest in bytes
}

// token is one parsed token.
type token struct {
	op    uint8
	class uint8 // classSame, classInner: no chunk begins here
	raw   bool
	lit   uint64
	copy  uint64
}

// open parses the header and columns of a frame's payload, and appends the volumes that the frame
// lists to table.
func (r *frameReader) open(payload []byte, frameType uint8, table []ident.VolumeID, scratch []byte) ([]ident.VolumeID, []byte, error) {
	n, b, err := takeUvarint(payload)
	if err != nil {
		return table, scratch, err
	}
	if n > MaxVolumes || len(table)+int(n) > MaxVolumes {
		return table, scratch, corrupt("more than %d volumes", MaxVolumes)
	}

	ids, b, err := take(b, n*16)
	if err != nil {
		return table, scratch, fmt.Errorf("volume table: %w", err)
	}

	for ; len(ids) > 0; ids = ids[16:] {
		table = append(table, ident.VolumeID{UUID: ident.UUID(ids[:16])})
	}

	if r.segments, b, err = takeUvarint(b); err != nil {
		return table, scratch, err
	}

	r.recent, r.baseDigest = recent{}, digestBytes
	if r.buffers == nil {
		r.buffers = new(columns)
	}

	b, scratch, err = r.cols.parse(b, frameType, r.buffers, scratch)
	if err == nil && len(b) > 0 {
		err = corrupt("%d bytes after the columns", len(b))
	}
	return table, scratch, err
}

// uvarint consumes a uvarint from column i.
func (r *frameReader) uvarint(i int) (v uint64, err error) {
	if c := r.cols[i]; len(c) > 0 && c[0] < 0x80 {
		r.cols[i] = c[1:]
		return uint64(c[0]), nil
	}
	v, r.cols[i], err = takeUvarint(r.cols[i])
	return v, err
}

// segment consumes a segment header: the volume and pass, the number of tokens, and the digests.
func (r *frameReader) segment() (head, tokens uint64, digests []byte, err error) {
	if head, err = r.uvarint(colSegments); err == nil {
		tokens, err = r.uvarint(colSegments)
	}
	if err == nil {
		digests, r.cols[colSegments], err = take(r.cols[colSegments], uint64(r.baseDigest+digestBytes))
	}
	return head, tokens, digests, err
}

// next consumes one token.
func (r *frameReader) next() (t token, err error) {
	c := r.cols[colControl]
	if len(c) == 0 {
		return t, corrupt("no token is left")
	}

	ctl := c[0]
	r.cols[colControl] = c[1:]
	t = token{op: ctl & opMask, class: ctl >> classShift, raw: ctl&flagRaw != 0}
	if t.op >= numOps || t.class >= classify.NumClasses && t.class != classSame && t.class != classInner {
		return t, corrupt("control byte %#02x", ctl)
	}
	if t.lit, err = r.uvarint(colLiterals); err == nil && t.op != opNone {
		t.copy, err = r.uvarint(colCopies)
	}
	if err == nil && (t.lit > MaxColumnBytes || t.copy > MaxSegmentZero || t.lit+t.copy == 0) {
		err = corrupt("token of %d and %d bytes", t.lit, t.copy)
	}
	return t, err
}

// literal consumes the bytes of t's literal.
func (r *frameReader) literal(t token) (b []byte, err error) {
	col := colData
	if t.raw {
		col = colRaw
	}
	b, r.cols[col], err = take(r.cols[col], t.lit)
	return b, err
}

// source decodes the origin of t's displaced copy and updates the recent origins. volume is the
// target volume.
func (r *frameReader) source(t token, volume int) (origin, error) {
	if t.op >= opLast && t.op <= opLast3 {
		r.recent.use(int(t.op - opLast))
		return r.recent[0], nil
	}

	p := origin{volume: volume}
	if t.op == opOther {
		n, err := r.uvarint(colSources)
		if err != nil || n >= MaxVolumes {
			return p, corrupt("copy from volume %d", n)
		}
		p.volume = int(n)
	}

	u, err := r.uvarint(colSources)
	if err != nil {
		return p, err
	}

	if t.op == opResults {
		p = origin{resultsVolume, -int64(min(u, MaxOffset))}
		r.recent.push(p)
		return p, nil
	}

	p.disp = unzigzag(u)
	if t.op == opPage {
		p.disp *= blockSize
	}
	if t.op != opOther && r.recent[0].volume == volume {
		p.disp += r.recent[0].disp
	}

	r.recent.push(p)
	return p, nil
}

// span looks ahead at the chunk that starts with the next token, reading at most n tokens. It
// returns the chunk's length, whether any token copies from the same address, and the number of
// tokens.
func (r *frameReader) span(n uint64) (length int64, self bool, used uint64, err error) {
	ahead := *r // consuming from this shallow copy leaves r unchanged
	for ; used < n; used++ {
		t, err := ahead.next()
		if err != nil {
			return 0, false, 0, err
		}
		if t.class == classInner {
			continue
		}
		if used > 0 && t.class != classSame {
			break
		}

		self = self || t.op == opSelf
		length += int64(t.lit + t.copy)
		if length > MaxSegmentZero {
			return 0, false, 0, corrupt("chunk of more than %d bytes", MaxSegmentZero)
		}
	}

	return length, self, used, nil
}
