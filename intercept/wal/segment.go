package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/errkind"
)

// Layout of a segment: a header page, the records, and a last page that is reserved for the end
// record.
const (
	PageBytes   = 4096
	headerMagic = "WEIRLOG\x00"
	Version     = 1

	offHdrVersion     = 8
	offHdrCRC         = 12
	offHdrGroup       = 16
	offHdrNumber      = 32
	offHdrIncarnation = 40
	offHdrBytes       = 48
	offHdrSynced      = 56
)

// SegmentBytesMin is the smallest length of a segment that is accepted; lengths are multiples of
// PageBytes.
const SegmentBytesMin = 4 * PageBytes

// Pos is where a record begins: segment number × segment length + offset in the segment.
type Pos uint64

// Header is the first page of a segment.
type Header struct {
	Group       ident.GroupID
	Number      uint64 // segment number; increases by at least one with each use of a file
	Incarnation uint64
	Bytes       int64     // length of the segment
	Synced      ident.Seq // a sequence number that was durable when the segment was prepared
}

// ErrNotSegment is returned by DecodeHeader for an invalid header. A newer format yields
// errkind.Version instead.
var ErrNotSegment = errors.New("not a segment of a write log")

func (h *Header) encode() []byte {
	b := vfs.AlignedBuffer(PageBytes)
	le := binary.LittleEndian
	copy(b, headerMagic)
	le.PutUint32(b[offHdrVersion:], Version)
	copy(b[offHdrGroup:], h.Group.UUID[:])
	le.PutUint64(b[offHdrNumber:], h.Number)
	le.PutUint64(b[offHdrIncarnation:], h.Incarnation)
	le.PutUint64(b[offHdrBytes:], uint64(h.Bytes))
	le.PutUint64(b[offHdrSynced:], uint64(h.Synced))
	le.PutUint32(b[offHdrCRC:], headerCRC(b))
	return b
}

// headerCRC returns the checksum of the header page, with the checksum field treated as zero.
func headerCRC(b []byte) uint32 {
	return crc32c.SumBlanked(b[:PageBytes], offHdrCRC)
}

// DecodeHeader reads the first page of a segment.
func DecodeHeader(b []byte) (Header, error) {
	if len(b) < PageBytes || string(b[:len(headerMagic)]) != headerMagic {
		return Header{}, ErrNotSegment
	}

	le := binary.LittleEndian
	if v := le.Uint32(b[offHdrVersion:]); v > Version {
		return Header{}, errkind.Version.Errorf("written by a newer version of weir: segment format %d, this one knows %d", v, Version)
	}
	if want, got := le.Uint32(b[offHdrCRC:]), headerCRC(b); want != got {
		return Header{}, fmt.Errorf("%w: header checksum %08x, want %08x", ErrNotSegment, got, want)
	}

	h := Header{
		Number:      le.Uint64(b[offHdrNumber:]),
		Incarnation: le.Uint64(b[offHdrIncarnation:]),
		Bytes:       int64(le.Uint64(b[offHdrBytes:])),
		Synced:      ident.Seq(le.Uint64(b[offHdrSynced:])),
	}

	copy(h.Group.UUID[:], b[offHdrGroup:])
	if h.Bytes < SegmentBytesMin || h.Bytes%PageBytes != 0 {
		return Header{}, fmt.Errorf("%w: length %d", ErrNotSegment, h.Bytes)
	}
	return h, nil
}

// flippedVersion reports whether a header that names a newer version is a header of this version
// with a damaged version field.
func flippedVersion(b []byte) bool {
	b = slices.Clone(b[:PageBytes])
	binary.LittleEndian.PutUint32(b[offHdrVersion:], Version)
	return binary.LittleEndian.Uint32(b[offHdrCRC:]) == headerCRC(b)
}

// segment is a log file together with the header of its current use.
type segment struct {
	Header
	logFile // room and punched change under Log.mu
	seed    uint32
	cut     int64 // offset at which a recovery ended the segment; 0 if none did
	copied  int64 // length of its header file
}

// before returns how many bytes of the file lie before p.
func (s *segment) before(p Pos) int64 { return int64(min(max(p, s.pos(0)), s.pos(s.room)) - s.pos(0)) }

// dataEnd returns the offset by which all records except the end record must end.
func (s *segment) dataEnd() int64 { return s.room - PageBytes }

func (s *segment) pos(off int64) Pos { return Pos(s.Number)*Pos(s.Bytes) + Pos(off) }
