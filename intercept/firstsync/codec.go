package firstsync

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/errkind"
)

// Layout of a file: a header, then the words of the map, little-endian.
const (
	magic       = "WEIRTODO"
	Version     = 1
	headerBytes = 64

	offVersion = 8
	offCRC     = 12 // CRC-32C of the whole file, with this field treated as 0
	offSize    = 16
	offUnit    = 24
	offEnd     = 32
	offTotal   = 40
)

// ErrCorrupt is returned for a damaged file. A newer format yields errkind.Version instead.
var ErrCorrupt = errors.New("the first-sync map is damaged")

// Encode returns the file content for m. end is the last sequence number of the recovery point that
// m describes.
func (m *Map) Encode(end ident.Seq) []byte {
	b := make([]byte, headerBytes, headerBytes+8*len(m.words))
	le := binary.LittleEndian
	copy(b, magic)
	le.PutUint32(b[offVersion:], Version)
	le.PutUint64(b[offSize:], uint64(m.size))
	le.PutUint64(b[offUnit:], uint64(m.unit))
	le.PutUint64(b[offEnd:], uint64(end))
	le.PutUint64(b[offTotal:], uint64(m.total))

	for _, w := range m.words {
		b = le.AppendUint64(b, w)
	}

	le.PutUint32(b[offCRC:], checksum(b))
	return b
}

func checksum(b []byte) uint32 {
	return crc32c.SumBlanked(b, offCRC)
}

// Decode parses and validates the output of Encode.
func Decode(b []byte) (*Map, ident.Seq, error) {
	le := binary.LittleEndian
	if len(b) < headerBytes || string(b[:len(magic)]) != magic {
		return nil, 0, fmt.Errorf("%w: %d bytes, it begins with %q", ErrCorrupt, len(b), b[:min(len(b), len(magic))])
	}
	if v := le.Uint32(b[offVersion:]); v != Version {
		return nil, 0, errkind.Version.Errorf("first-sync map written by a newer version of weir: format %d, this one knows %d", v, Version)
	}
	if want, got := le.Uint32(b[offCRC:]), checksum(b); want != got {
		return nil, 0, fmt.Errorf("%w: checksum %08x, want %08x", ErrCorrupt, got, want)
	}

	m := &Map{
		size:  int64(le.Uint64(b[offSize:])),
		unit:  int64(le.Uint64(b[offUnit:])),
		total: int64(le.Uint64(b[offTotal:])),
	}
	if m.size <= 0 || m.unit != unitFor(m.size) || int64(len(b)-headerBytes) != (m.units()+wordBits-1)/wordBits*8 {
		return nil, 0, fmt.Errorf("%w: volume of %d bytes in units of %d, %d bytes of map", ErrCorrupt, m.size, m.unit, len(b)-headerBytes)
	}

	for at := headerBytes; at < len(b); at += 8 {
		w := le.Uint64(b[at:])
		m.words = append(m.words, w)
		m.left += int64(bits.OnesCount64(w))
	}

	if m.total < m.Bytes() {
		return nil, 0, fmt.Errorf("%w: %d bytes are pending, but the total is %d", ErrCorrupt, m.Bytes(), m.total)
	}
	if rest := m.units() % wordBits; rest != 0 && m.words[len(m.words)-1]>>rest != 0 {
		return nil, 0, fmt.Errorf("%w: a unit beyond the end of the volume is marked as pending", ErrCorrupt)
	}
	return m, ident.Seq(le.Uint64(b[offEnd:])), nil
}
