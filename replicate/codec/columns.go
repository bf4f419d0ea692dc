package codec

import (
	"encoding/binary"

	"github.com/klauspost/compress/s2"

	"github.com/weirstor/weir/classify/engine"
)

//lint:file-ignore SA1019 The stored and transmitted formats use S2, which its library deprecates.

// minDeflate is the size in bytes below which a column is not compressed.
const minDeflate = 24

// columns is the content of a frame, column by column.
type columns [numColumns][]byte

// reset empties the columns and keeps their memory.
func (c *columns) reset() {
	for i := range c {
		c[i] = c[i][:0]
	}
}

// capacity returns the memory allocated for the columns, in bytes.
func (c *columns) capacity() (n int) {
	for i := range c {
		n += cap(c[i])
	}
	return n
}

// uvarint appends v to column i.
func (c *columns) uvarint(i int, v uint64) { c[i] = binary.AppendUvarint(c[i], v) }

// appendTo appends all columns to dst in the format of frameType, and returns the encoded size of
// each. A column is compressed as e specifies if that makes it smaller. Frame type 1 has no S2, and
// types 1 and 2 have no split columns; zstd's fastest level is used instead.
func (c *columns) appendTo(dst, scratch []byte, frameType uint8, e [numColumns]engine.Squeeze) (out, kept []byte, size [numColumns]int) {
	bits := headBits(frameType)
	for i, col := range c {
		at := len(dst)
		if frameType == oldestFrameType && e[i] == engine.SqueezeS2 || frameType < splitFrameType && isSplit(e[i]) {
			e[i] = engine.SqueezeLow
		}

		method, small := uint64(storeRaw), []byte(nil)
		switch {
		case len(col) < minDeflate || e[i] == engine.SqueezeNone:
		case e[i] == engine.SqueezeS2:
			method = storeS2
			scratch = s2.Encode(scratch[:cap(scratch)], col)
			small = scratch
		case isSplit(e[i]):
			method = storeSplit
			scratch = appendSplit(scratch[:0], col, e[i] == engine.SqueezeSplitBetter)
			small = scratch
		default:
			method = storeZstd
			small, scratch = compress(col, scratch, e[i])
		}

		if n := len(small); method != storeRaw && n+3 < len(col) {
			dst = binary.AppendUvarint(dst, uint64(len(col))<<bits|method)
			dst = binary.AppendUvarint(dst, uint64(n))
			dst = append(dst, small...)
		} else {
			dst = binary.AppendUvarint(dst, uint64(len(col))<<bits|storeRaw)
			dst = append(dst, col...)
		}

		size[i] = len(dst) - at
	}

	return dst, scratch, size
}

func isSplit(e engine.Squeeze) bool {
	return e == engine.SqueezeSplit || e == engine.SqueezeSplitBetter
}

// headBits returns the number of bits of a column header that hold the storage method.
func headBits(frameType uint8) int {
	if frameType == oldestFrameType {
		return 1
	}
	return storeBits
}

// parse is the inverse of appendTo, and returns the bytes after the columns. Uncompressed columns
// alias b. Compressed columns are decompressed into buffers.
func (c *columns) parse(b []byte, frameType uint8, buffers *columns, scratch []byte) (rest, kept []byte, err error) {
	bits := headBits(frameType)
	if buffers.capacity() > MaxColumnBytes {
		*buffers = columns{}
	}

	total := 0
	for i := range c {
		var head, n uint64
		if head, b, err = takeUvarint(b); err != nil {
			return nil, scratch, err
		}

		raw, method := head>>bits, head&(1<<bits-1)
		if raw > MaxColumnBytes || total+int(raw) > MaxColumnBytes {
			return nil, scratch, corrupt("columns of more than %d bytes", MaxColumnBytes)
		}

		total += int(raw)
		n = raw
		if method != storeRaw {
			if n, b, err = takeUvarint(b); err != nil {
				return nil, scratch, err
			}
		}

		if n > uint64(len(b)) {
			return nil, scratch, corrupt("column %d has %d bytes, %d are left", i, n, len(b))
		}

		switch method {
		case storeRaw:
			c[i] = b[:n:n]
		case storeZstd:
			c[i], scratch, err = expand(buffers[i][:0], b[:n], int(raw), scratch)
			buffers[i] = c[i]
		case storeS2:
			c[i], err = expandS2(buffers[i][:0], b[:n], int(raw))
			buffers[i] = c[i]
		case storeSplit:
			if frameType < splitFrameType {
				return nil, scratch, corrupt("column %d is split in a frame of type %d", i, frameType)
			}
			c[i], err = expandSplit(buffers[i][:0], b[:n], int(raw))
			buffers[i] = c[i]
		default:
			err = corrupt("column %d is stored by method %d", i, method)
		}

		if err != nil {
			return nil, scratch, err
		}

		b = b[n:]
	}

	return b, scratch, nil
}

// expandS2 decompresses the S2 block src, which must yield n bytes. It reuses dst if that is large
// enough.
func expandS2(dst, src []byte, n int) ([]byte, error) {
	if got, err := s2.DecodedLen(src); err != nil || got != n {
		return nil, corrupt("S2 column of %d bytes, want %d: %v", got, n, err)
	}
	if cap(dst) < n {
		dst = make([]byte, n)
	}
	out, err := s2.Decode(dst[:n], src)
	if err != nil {
		return nil, corrupt("S2 column: %v", err)
	}
	return out, nil
}

// takeUvarint consumes a uvarint from the front of b.
func takeUvarint(b []byte) (v uint64, rest []byte, err error) {
	v, n := binary.Uvarint(b)
	if n <= 0 {
		return 0, nil, corrupt("varint in %d bytes", len(b))
	}
	return v, b[n:], nil
}

// take consumes n bytes from the front of b.
func take(b []byte, n uint64) (v, rest []byte, err error) {
	if n > uint64(len(b)) {
		return nil, nil, corrupt("%d bytes wanted, %d are left", n, len(b))
	}
	return b[:n:n], b[n:], nil
}
