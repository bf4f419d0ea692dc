package wal

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/crc32c"
)

// Kind is the type of a record.
type Kind uint8

const (
	KindWrite Kind = 1 // payload is the new content of [Off, Off+Len) of Volume
	KindZero  Kind = 2 // [Off, Off+Len) of Volume reads as zeroes; no payload
	KindSeal  Kind = 3 // the epoch ends with this record; Aux is the time in ns since 1970, payload the point's name
	KindTable Kind = 4 // the volume table changes; payload is the change
	KindEnd   Kind = 5 // last record of its segment; Aux is the number of the next, Aux2 its incarnation
)

// Flags refine KindZero.
type Flags uint8

const (
	FlagTrim   Flags = 1 << iota // the range was discarded
	FlagNoHole                   // the range shall stay allocated
)

// Layout of a record; all integers are little-endian.
const (
	HeaderBytes  = 64
	PayloadBlock = 4096 // payload bytes that one checksum covers
	recordAlign  = 8

	offCRC     = 0
	offKind    = 4
	offFlags   = 5
	offTag     = 6
	offVolume  = 8
	offPayload = 12
	offSeq     = 16
	offSynced  = 24
	offOff     = 32
	offLen     = 40
	offAux     = 48
	offAux2    = 56
)

// Record is one entry of the log.
type Record struct {
	Kind    Kind
	Flags   Flags
	Tag     uint8
	Volume  uint32
	Off     int64 // bytes
	Len     int64 // bytes
	Aux     uint64
	Aux2    uint64
	Payload []byte

	// These fields are set by Reserve and by recovery.
	Seq    ident.Seq
	Synced ident.Seq
	Pos    Pos

	// Damaged is set by recovery for a write whose payload may be damaged. ReadPayload reports
	// which parts are.
	Damaged bool
}

// Errors of the record decoder.
var (
	errNoRecord = errors.New("no record here")
	errHeader   = errors.New("record header is damaged")
	errPayload  = errors.New("record payload is damaged")
)

// seedOf returns the initial value of all record checksums in a segment with the given incarnation.
func seedOf(incarnation uint64) uint32 {
	var b [8]byte
	binary.LittleEndian.PutUint64(b[:], incarnation)
	return crc32c.Sum(b[:])
}

func align(n, to int64) int64 { return (n + to - 1) &^ (to - 1) }

// blocksOf is the number of payload checksums of n payload bytes.
func blocksOf(n int64) int64 { return (n + PayloadBlock - 1) / PayloadBlock }

// prefixBytes is the distance from a record's start to its payload of n bytes.
func prefixBytes(n int64) int64 { return HeaderBytes + align(4*blocksOf(n), recordAlign) }

// RecordBytes returns the space that a record with n payload bytes occupies in a segment.
func RecordBytes(n int64) int64 { return prefixBytes(n) + align(n, recordAlign) }

// appendPrefix appends header and payload checksums of r to dst.
func appendPrefix(dst []byte, r *Record, seed uint32) []byte {
	n := int64(len(r.Payload))
	start := len(dst)
	for range prefixBytes(n) / recordAlign {
		dst = append(dst, 0, 0, 0, 0, 0, 0, 0, 0)
	}

	h := dst[start:]
	le := binary.LittleEndian
	putHeader(h, r)

	for i, p := 0, r.Payload; len(p) > 0; i++ {
		step := min(len(p), PayloadBlock)
		le.PutUint32(h[HeaderBytes+4*i:], crc32c.Update(seed, p[:step]))
		p = p[step:]
	}

	le.PutUint32(h[offCRC:], crc32c.Update(seed, h[offKind:]))
	return dst
}

// putHeader stores the fields of r in h, except for the CRC.
func putHeader(h []byte, r *Record) {
	le := binary.LittleEndian
	h[offKind], h[offFlags], h[offTag] = byte(r.Kind), byte(r.Flags), r.Tag
	le.PutUint32(h[offVolume:], r.Volume)
	le.PutUint32(h[offPayload:], uint32(len(r.Payload)))
	le.PutUint64(h[offSeq:], uint64(r.Seq))
	le.PutUint64(h[offSynced:], uint64(r.Synced))
	le.PutUint64(h[offOff:], uint64(r.Off))
	le.PutUint64(h[offLen:], uint64(r.Len))
	le.PutUint64(h[offAux:], r.Aux)
	le.PutUint64(h[offAux2:], r.Aux2)
}

// parseHeader is the inverse of putHeader. n is the length of the payload.
func parseHeader(h []byte) (r Record, n int64) {
	le := binary.LittleEndian
	return Record{
		Kind:   Kind(h[offKind]),
		Flags:  Flags(h[offFlags]),
		Tag:    h[offTag],
		Volume: le.Uint32(h[offVolume:]),
		Seq:    ident.Seq(le.Uint64(h[offSeq:])),
		Synced: ident.Seq(le.Uint64(h[offSynced:])),
		Off:    int64(le.Uint64(h[offOff:])),
		Len:    int64(le.Uint64(h[offLen:])),
		Aux:    le.Uint64(h[offAux:]),
		Aux2:   le.Uint64(h[offAux2:]),
	}, int64(le.Uint32(h[offPayload:]))
}

// decodeHeader decodes the record header at the start of b, which extends to the end of the
// segment. It verifies the header but not the payload. total is the size of the whole record.
func decodeHeader(b []byte, seed uint32) (r Record, total int64, err error) {
	if len(b) < HeaderBytes || b[offKind] == 0 {
		return Record{}, 0, errNoRecord
	}

	le := binary.LittleEndian
	n := int64(le.Uint32(b[offPayload:]))
	total = RecordBytes(n)
	if total > int64(len(b)) {
		return Record{}, 0, fmt.Errorf("%w: it claims %d bytes, %d are left", errHeader, total, len(b))
	}

	want, got := le.Uint32(b[offCRC:]), crc32c.Update(seed, b[offKind:prefixBytes(n)])
	if want != got {
		return Record{}, 0, fmt.Errorf("%w: checksum %08x, want %08x", errHeader, got, want)
	}

	r, _ = parseHeader(b)
	if !r.valid(n) {
		return Record{}, 0, fmt.Errorf("%w: kind %d, range %d+%d, payload %d", errHeader, r.Kind, r.Off, r.Len, n)
	}

	r.Payload = b[prefixBytes(n) : prefixBytes(n)+n : prefixBytes(n)+n]
	return r, total, nil
}

// valid reports whether the fields of r are consistent with each other and with a payload of n
// bytes.
func (r *Record) valid(n int64) bool {
	switch r.Kind {
	case KindWrite:
		return n > 0 && r.Len == n && r.Off >= 0 && r.Off+r.Len > r.Off
	case KindZero:
		return n == 0 && r.Off >= 0 && r.Off+r.Len > r.Off
	case KindSeal, KindTable:
		return true
	case KindEnd:
		return n == 0
	}
	return false
}

// checkPayload compares the payload of r with the checksums in its prefix b.
func checkPayload(r *Record, b []byte, seed uint32) error {
	for i, p := 0, r.Payload; len(p) > 0; i++ {
		step := min(len(p), PayloadBlock)
		want := binary.LittleEndian.Uint32(b[HeaderBytes+4*i:])
		if got := crc32c.Update(seed, p[:step]); got != want {
			return fmt.Errorf("%w: block %d has checksum %08x, want %08x", errPayload, i, got, want)
		}
		p = p[step:]
	}
	return nil
}

// decodeRecord decodes the record at the start of b and verifies its header and payload.
func decodeRecord(b []byte, seed uint32) (Record, int64, error) {
	r, total, err := decodeHeader(b, seed)
	if err == nil {
		err = checkPayload(&r, b, seed)
	}
	return r, total, err
}
