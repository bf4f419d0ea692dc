package codec

import (
	"encoding/binary"
	"hash/adler32"
	"sync"

	"github.com/weirstor/weir/replicate/codec/approx"
	"github.com/weirstor/weir/replicate/codec/deflate"
)

// inner is a range of a chunk, such as a deflate stream, that is sent as the content from which it
// can be rebuilt.
type inner struct {
	kind    int // level plus optional innerZlib, or another kind of opInner
	content []byte
	matches []match // copies that cover content
	from    origin  // for ext4 inodes: the origin of their old versions
	slice   *slice  // for a slice: replaces content

	wanted  []byte // for approximate copies: content after its corrections
	address int64  // and its offset in the volume
}

// deflaters pools deflate compressors, about 320 KiB each, for encoders and decoders.
var deflaters = sync.Pool{New: func() any { return deflate.NewCompressor() }}

// zlibHead is the header of a zlib stream by level, RFC 1950, section 2.2.
var zlibHead = [innerLevels + 1][2]byte{
	1: {0x78, 0x01},
	2: {0x78, 0x5e},
	3: {0x78, 0x5e},
	4: {0x78, 0x5e},
	5: {0x78, 0x5e},
	6: {0x78, 0x9c},
	7: {0x78, 0xda},
	8: {0x78, 0xda},
	9: {0x78, 0xda},
}

const zlibTail = 4 // Adler-32 of the content

// deflateAs compresses content with the level and framing given by kind, and appends the result to
// dst.
func deflateAs(c *deflate.Compressor, dst, content []byte, kind int) []byte {
	level := kind &^ innerZlib
	if kind&innerZlib == 0 {
		return c.Append(dst, content, level)
	}
	dst = c.Append(append(dst, zlibHead[level][:]...), content, level)
	return binary.BigEndian.AppendUint32(dst, adler32.Checksum(content))
}

// innerDecoder holds the buffers for the deflate stream being decoded.
type innerDecoder struct {
	content []byte
	out     []byte

	corrector corrector
}

// deflated decodes token t and the inner tokens that follow it into the start of out. off and
// stream are as for apply. It returns the number of inner tokens.
func (d *decoder) deflated(t token, out []byte, off, stream int64) (used uint64, err error) {
	lit, err := d.frame.literal(t)
	if err != nil {
		return 0, err
	}

	copy(out, lit)
	out, off = out[t.lit:][:t.copy], off+int64(t.lit)
	kind, err := d.frame.uvarint(colSources)
	if err != nil {
		return 0, err
	}

	size, err := d.frame.uvarint(colSources)
	if err != nil {
		return 0, err
	}

	switch kind {
	case innerInodes:
		return d.inodes(out, size, off, stream)
	case innerSlice:
		return d.slice(out, size, off, stream)
	case innerExtInodes:
		return d.extInodes(out, size, off, stream)
	case innerApproximate:
		return d.approximate(out, size, off, stream)
	}

	if level := kind &^ innerZlib; level < 1 || level > innerLevels {
		return 0, corrupt("deflate stream of kind %d", kind)
	}
	if size > MaxInnerBytes || size > MaxInnerRatio*t.copy {
		return 0, corrupt("deflate stream of %d bytes holds %d", t.copy, size)
	}
	if used, err = d.innerTokens(int(size), off, stream); err != nil {
		return 0, err
	}

	c := deflaters.Get().(*deflate.Compressor)
	defer deflaters.Put(c)

	d.inner.out = deflateAs(c, d.inner.out[:0], d.inner.content, int(kind))
	if len(d.inner.out) != len(out) {
		return 0, d.innerMismatch(len(d.inner.out), len(out))
	}

	copy(out, d.inner.out)
	return used, nil
}

// innerTokens decodes the content of a deflate stream.
func (d *decoder) innerTokens(size int, off, stream int64) (used uint64, err error) {
	return d.innerTokensWith(size, off, stream, func(approx.Copy) {})
}

// innerTokensWith is like innerTokens, and calls copied for each copy from the old content of a
// volume.
func (d *decoder) innerTokensWith(size int, off, stream int64, copied func(approx.Copy)) (used uint64, err error) {
	if cap(d.inner.content) < size {
		d.inner.content = make([]byte, size)
	}

	content := d.inner.content[:size]
	clear(content)

	for pos := 0; pos < size; used++ {
		t, err := d.frame.next()
		if err != nil {
			return 0, err
		}
		if t.class != classInner || t.op == opSelf || t.op == opInner || t.lit+t.copy > uint64(size-pos) {
			return 0, corrupt("inner token of class %d, op %d, %d bytes; %d are left", t.class, t.op, t.lit+t.copy, size-pos)
		}
		if err := d.apply(t, content[pos:], nil, off+int64(pos), stream); err != nil {
			return 0, err
		}

		pos += int(t.lit + t.copy)
		if from := d.frame.recent[0]; t.op != opNone && t.op != opZero && from.volume != resultsVolume {
			at := pos - int(t.copy)
			copied(approx.Copy{At: at, N: int(t.copy), Source: off + int64(at) + from.disp})
		}
	}

	d.inner.content = content
	return used, nil
}

// innerMismatch returns the error for a rebuilt stream of the wrong length. It blames the old
// content if the segment copied any from elsewhere, and otherwise the pack.
func (d *decoder) innerMismatch(got, want int) error {
	if len(d.sources) > 0 {
		return d.sourceMismatch()
	}
	return corrupt("deflate stream of %d bytes, want %d", got, want)
}
