package clone

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/errkind"
)

// ErrDamaged means that the files of a clone are corrupt.
var ErrDamaged = errors.New("clone is damaged")

// Layout of a map; docs/dev/formats/clone.md has the tables.
const (
	mapMagic     = "WEIRCLM"
	mapVersion   = 2 // version 1 has no checksum file
	headerBytes  = 80
	recordBytes  = 24
	recordAlign  = 8
	bodyBytesMax = 16 << 20

	recordRuns    = 1 // checkpoint: blocks that are durably in the data file
	recordData    = 2 // blocks that were written, with their checksums
	recordZero    = 3 // blocks that were made zero
	recordCommit  = 4 // the changes recorded before an offset are durable in the data file
	recordDurable = 5 // the map is on stable storage up to an offset
	recordDirty   = 6 // the checksums of these regions may be out of date
)

// header is the header of a map file.
type header struct {
	clone       ident.UUID
	volume      ident.VolumeID
	incarnation ident.UUID // unique per file, so that records of another file are invalid
	size        int64      // size of the volume in bytes
	generation  uint64     // increases with each rewrite, and ties the map to its checksum file; 0 in version 1
}

// seed returns the initial value for the checksums of the file's records.
func (h *header) seed() uint32 { return crc32c.Sum(h.incarnation[:]) }

func (h *header) encode() []byte {
	b := append(make([]byte, 0, headerBytes), mapMagic...)
	b = append(b, mapVersion)
	b = binary.LittleEndian.AppendUint32(b, BlockBytes)
	b = append(b, h.clone[:]...)
	b = append(b, h.volume.UUID[:]...)
	b = append(b, h.incarnation[:]...)
	b = binary.LittleEndian.AppendUint64(b, uint64(h.size))
	b = binary.LittleEndian.AppendUint64(b, h.generation)
	return binary.LittleEndian.AppendUint32(b, crc32c.Sum(b))
}

func decodeHeader(b []byte) (*header, error) {
	if len(b) < headerBytes || string(b[:7]) != mapMagic {
		return nil, fmt.Errorf("%w: map begins with %.7q, want %q", ErrDamaged, b, mapMagic)
	}
	if got, want := crc32c.Sum(b[:headerBytes-4]), binary.LittleEndian.Uint32(b[headerBytes-4:]); got != want {
		return nil, fmt.Errorf("%w: header of a map has checksum %08x, want %08x", ErrDamaged, got, want)
	}
	if v := b[7]; v < 1 || v > mapVersion {
		return nil, errkind.Version.Errorf("map has version %d, this build reads 1 to %d", v, mapVersion)
	}
	if n := binary.LittleEndian.Uint32(b[8:]); n != BlockBytes {
		return nil, fmt.Errorf("%w: map has blocks of %d bytes, this build reads %d", ErrDamaged, n, BlockBytes)
	}

	h := &header{size: int64(binary.LittleEndian.Uint64(b[60:])), generation: binary.LittleEndian.Uint64(b[68:])}
	copy(h.clone[:], b[12:])
	copy(h.volume.UUID[:], b[28:])
	copy(h.incarnation[:], b[44:])

	if h.size < 0 || h.size > sizeMax {
		return nil, fmt.Errorf("%w: map of a volume of %d bytes", ErrDamaged, h.size)
	}
	return h, nil
}

// record is one entry of a map.
type record struct {
	kind  byte
	first uint64 // a block number or a file offset, depending on kind
	body  []byte
}

// appendRecord appends the encoding of r, for storage at offset at of a file with the given
// checksum seed.
func appendRecord(b []byte, seed uint32, at int64, r record) []byte {
	start := len(b)
	b = append(b, 0, 0, 0, 0, r.kind, 0, 0, 0)
	b = binary.LittleEndian.AppendUint64(b, r.first)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(r.body)))
	b = append(b, 0, 0, 0, 0)
	b = append(b, r.body...)
	for (len(b)-start)%recordAlign != 0 {
		b = append(b, 0)
	}
	binary.LittleEndian.PutUint32(b[start:], recordSum(b[start+4:], seed, at))
	return b
}

func recordSum(b []byte, seed uint32, at int64) uint32 {
	var where [8]byte
	binary.LittleEndian.PutUint64(where[:], uint64(at))
	return crc32c.Update(crc32c.Update(seed, where[:]), b)
}

// parseRecord parses the record at the start of b and returns its length. ok is false if there is
// no valid record.
func parseRecord(b []byte, seed uint32, at int64) (r record, n int, ok bool) {
	if len(b) < recordBytes {
		return r, 0, false
	}

	body := int(binary.LittleEndian.Uint32(b[16:]))
	n = recordBytes + (body+recordAlign-1)/recordAlign*recordAlign
	if body > bodyBytesMax || n > len(b) || recordSum(b[4:n], seed, at) != binary.LittleEndian.Uint32(b) {
		return r, 0, false
	}

	return record{
		kind:  b[4],
		first: binary.LittleEndian.Uint64(b[8:]),
		body:  b[recordBytes : recordBytes+body],
	}, n, true
}

// dataRecord returns a record with the checksums of the blocks in p, starting at block first. The
// last block may be short.
func dataRecord(first uint64, p []byte) record {
	body := make([]byte, 0, 4*((len(p)+BlockBytes-1)/BlockBytes))
	for len(p) > 0 {
		n := min(len(p), BlockBytes)
		body = binary.LittleEndian.AppendUint32(body, crc32c.Sum(p[:n]))
		p = p[n:]
	}
	return record{kind: recordData, first: first, body: body}
}

func zeroRecord(first, count uint64) record {
	return record{kind: recordZero, first: first, body: binary.LittleEndian.AppendUint64(nil, count)}
}

func dirtyRecord(first, count uint64) record {
	return record{kind: recordDirty, first: first, body: binary.LittleEndian.AppendUint64(nil, count)}
}

// runsBytes is the approximate maximum size of the body of a recordRuns record.
const runsBytes = 256 << 10

// appendCheckpoint appends records that list all blocks of set and mark them as durable. b must be
// the file's content so far.
func appendCheckpoint(b []byte, seed uint32, set *blockSet) []byte {
	encodeRuns(set, func(first uint64, body []byte) {
		b = appendRecord(b, seed, int64(len(b)), record{kind: recordRuns, first: first, body: body})
	})
	b = appendRecord(b, seed, int64(len(b)), record{kind: recordCommit, first: uint64(len(b))})
	return appendRecord(b, seed, int64(len(b)), record{kind: recordDurable, first: uint64(len(b))})
}

// appendWritten appends at least one record that lists the blocks which a host may have changed.
// They are durable records for the offset 0, because earlier releases ignore the body of those, and
// would refuse a new kind.
func appendWritten(b []byte, seed uint32, set *blockSet) []byte {
	put := func(first uint64, runs []byte) {
		b = appendRecord(b, seed, int64(len(b)), record{kind: recordDurable, body: append(binary.LittleEndian.AppendUint64(nil, first), runs...)})
	}
	put(0, nil)
	encodeRuns(set, put)
	return b
}

// encodeRuns calls emit with the first block and the body of each runs record for set.
func encodeRuns(set *blockSet, emit func(first uint64, body []byte)) {
	var body []byte
	first, last := uint64(0), uint64(0) // start of the body's first run, and end of its last
	put := func() {
		if len(body) > 0 {
			emit(first, body)
			body = nil
		}
	}

	set.each(func(at, count uint64) {
		if len(body) >= runsBytes {
			put()
		}
		if len(body) == 0 {
			first, last = at, at
		}
		body = binary.AppendUvarint(binary.AppendUvarint(body, at-last), count)
		last = at + count
	})

	put()
}
