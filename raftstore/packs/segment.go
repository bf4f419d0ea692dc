package packs

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/errkind"
)

// Constants of the landing log's segment format. See docs/dev/formats/store.md, section 1.1.
const (
	segmentVersion   = 2 // a store without encryption still writes version 1
	segmentHeadBytes = 64
	recordHeadBytes  = 64
	recordAlign      = 64
	segmentBytesMax  = 16 << 20
	landedBytesMax   = 128 << 10 // a larger pack gets a file of its own

	recordPack      = 1
	recordDeleted   = 2
	recordEncrypted = 3 // a pack, encrypted by package keys
)

const (
	segmentMagic = "WEIRLAND"
	recordMagic  = 0x444e4c57 // "WLND"
)

// errSegment means that a segment's header is invalid.
var errSegment = errors.New("segment of the landing log is damaged")

// segmentHead is the header of a segment.
type segmentHead struct {
	no          uint32
	incarnation uint64 // random; seeds the record checksums, so that records from an earlier use of the file are invalid
	before      uint32 // number of the previous segment; 0 if this is the first since Open
	beforeEnd   uint32 // offset up to which the previous segment was synced
	encrypts    bool   // the segment may contain encrypted packs
}

func (h segmentHead) version() uint32 {
	if h.encrypts {
		return segmentVersion
	}
	return 1
}

func (h segmentHead) append(b []byte) []byte {
	at := len(b)
	b = append(b, segmentMagic...)
	b = binary.LittleEndian.AppendUint32(b, h.version())
	b = binary.LittleEndian.AppendUint32(b, h.no)
	b = binary.LittleEndian.AppendUint64(b, h.incarnation)
	b = binary.LittleEndian.AppendUint32(b, h.before)
	b = binary.LittleEndian.AppendUint32(b, h.beforeEnd)
	b = append(b, make([]byte, segmentHeadBytes-4-(len(b)-at))...)
	return binary.LittleEndian.AppendUint32(b, crc32c.Sum(b[at:]))
}

func parseSegmentHead(b []byte, no uint32) (segmentHead, error) {
	if len(b) < segmentHeadBytes || string(b[:8]) != segmentMagic {
		return segmentHead{}, fmt.Errorf("%w: segment %d of %d bytes begins without its mark", errSegment, no, len(b))
	}

	sum := binary.LittleEndian.Uint32(b[segmentHeadBytes-4:])
	if got := crc32c.Sum(b[:segmentHeadBytes-4]); got != sum {
		return segmentHead{}, fmt.Errorf("%w: segment %d: checksum of the head %08x, want %08x", errSegment, no, got, sum)
	}
	if v := binary.LittleEndian.Uint32(b[8:]); v < 1 || v > segmentVersion {
		return segmentHead{}, errkind.Version.Errorf("pack store is of an unsupported version: landing log %d, this build reads 1 to %d", v, segmentVersion)
	}

	h := segmentHead{
		no:          binary.LittleEndian.Uint32(b[12:]),
		incarnation: binary.LittleEndian.Uint64(b[16:]),
		before:      binary.LittleEndian.Uint32(b[24:]),
		beforeEnd:   binary.LittleEndian.Uint32(b[28:]),
		encrypts:    binary.LittleEndian.Uint32(b[8:]) == segmentVersion,
	}

	if h.no != no {
		return h, fmt.Errorf("%w: segment %d says that it is %d", errSegment, no, h.no)
	}
	return h, nil
}

// seed returns the initial value for the checksums of the segment's records.
func (h segmentHead) seed() uint32 {
	return crc32c.Sum(binary.LittleEndian.AppendUint64(nil, h.incarnation))
}

// record is an entry in a segment: a pack, or the deletion of one.
type record struct {
	kind   uint8
	id     pack.ID
	size   uint32 // size of the pack; 0 for a deletion
	sum    uint32 // checksum of the pack's bytes
	synced uint32 // offset up to which the segment was on stable storage when this was written
	at     uint32 // offset of the record in its segment
	whole  bool   // the pack's bytes match sum
}

// space returns the size of the record for a pack of size bytes.
func space(size int) int { return recordHeadBytes + (size+recordAlign-1)/recordAlign*recordAlign }

// appendRecord appends a record, padded to recordAlign. data is the pack, or nil for a deletion.
func appendRecord(b []byte, seed uint32, r record, data []byte) []byte {
	at := len(b)
	b = binary.LittleEndian.AppendUint32(b, recordMagic)
	b = append(b, r.kind, 0, 0, 0)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(data)))
	b = binary.LittleEndian.AppendUint32(b, crc32c.Update(seed, data))
	b = binary.LittleEndian.AppendUint32(b, r.synced)
	b = append(b, r.id[:]...)
	b = append(b, make([]byte, recordHeadBytes-4-(len(b)-at))...)
	b = binary.LittleEndian.AppendUint32(b, crc32c.Update(seed, b[at:]))
	b = append(b, data...)
	return append(b, make([]byte, space(len(data))-(len(b)-at))...)
}

// parseRecord parses the record header at the start of b. ok is false if there is no valid header.
func parseRecord(b []byte, seed uint32) (r record, ok bool) {
	if len(b) < recordHeadBytes || binary.LittleEndian.Uint32(b) != recordMagic {
		return r, false
	}
	if crc32c.Update(seed, b[:recordHeadBytes-4]) != binary.LittleEndian.Uint32(b[recordHeadBytes-4:]) {
		return r, false
	}

	r.kind = b[4]
	r.size = binary.LittleEndian.Uint32(b[8:])
	r.sum = binary.LittleEndian.Uint32(b[12:])
	r.synced = binary.LittleEndian.Uint32(b[16:])
	r.id = pack.ID(b[20:53])

	switch r.kind {
	case recordPack:
		ok = r.size <= landedBytesMax
	case recordEncrypted:
		ok = r.size >= keys.Overhead && r.size <= landedBytesMax+keys.Overhead
	case recordDeleted:
		ok = r.size == 0
	}

	return r, ok
}

// gap is a range of a segment in which no record was found.
type gap struct{ from, to uint32 }

// scan finds the records in b, which is a whole segment. It skips invalid bytes. These are damage
// if they lie below the returned synced offset, and otherwise a write that was never synced. Bytes
// after the last record do not count as a gap.
func scan(b []byte, h segmentHead) (records []record, gaps []gap, synced uint32) {
	seed := h.seed()
	end := segmentHeadBytes // end of the last record
	for at := segmentHeadBytes; at+recordHeadBytes <= len(b); {
		r, ok := parseRecord(b[at:], seed)
		if !ok {
			at += recordAlign
			continue
		}

		if at > end {
			gaps = append(gaps, gap{uint32(end), uint32(at)})
		}

		r.at = uint32(at)
		data := b[at+recordHeadBytes:]
		r.whole = len(data) >= int(r.size) && crc32c.Update(seed, data[:r.size]) == r.sum
		records = append(records, r)
		synced = max(synced, r.synced)
		at += space(int(r.size))
		end = at
	}

	return records, gaps, max(synced, uint32(segmentHeadBytes))
}
