package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/errkind"
)

// Sizes in the files; see docs/dev/formats/journal.md.
const (
	recordVersion  = 1
	recordBytes    = 64
	frameHeadBytes = 9
	classUnit      = 512 // bytes
)

// ErrDamaged means that a part of the journal is unreadable. The journal does not offer that part
// again.
var ErrDamaged = errkind.Damaged.Errorf("the journal is damaged")

// The flags of a record.
const (
	flagReplayable = 1 << iota // the frames with the commit and its packs exist
	flagSelectable             // the point is complete and has not been deleted
	flagDeleted                // the point was deleted by request
)

// record describes one point in a segment's index file. The zero value is a missing record.
type record struct {
	number  uint64
	time    int64
	offset  int64  // of the point's frames in the data file
	length  uint32 // of those frames
	flags   uint8
	changed [classify.NumClasses]uint32 // in units of classUnit

	// The first write after the previous point arrived between these two moments.
	unchangedUntil lead
	changedBy      lead
}

// lead is a moment before the time of a record: 1 plus the distance in milliseconds. The zero value
// means that the moment is unknown.
type lead uint32

// leadOf returns the lead of a moment before at. The moment is rounded down to whole milliseconds
// of distance, and is unknown if it is 0 or too far back.
func leadOf(moment, at int64) lead {
	distance := (max(at-moment, 0) + int64(time.Millisecond) - 1) / int64(time.Millisecond)
	if moment <= 0 || distance >= math.MaxUint32 {
		return 0
	}
	return lead(distance + 1)
}

// before returns the moment in Unix nanoseconds, or 0 if it is unknown.
func (l lead) before(at int64) int64 {
	if l == 0 {
		return 0
	}
	return at - int64(l-1)*int64(time.Millisecond)
}

// newRecord returns the record of a commit, without the place of its frames.
func newRecord(e group.Entry) record {
	r := record{
		number:         e.Number,
		time:           e.Time,
		flags:          flagSelectable,
		unchangedUntil: leadOf(e.UnchangedUntil, e.Time),
		changedBy:      leadOf(e.ChangedBy, e.Time),
	}

	var changed [classify.NumClasses]uint64
	for i := range e.Commit.Volumes {
		v := &e.Commit.Volumes[i]
		if v.Partial || v.Volume.IsStaging() {
			r.flags = 0
		}
		for class, count := range v.Counts {
			changed[class] += count.HostBytes
		}
	}

	for class, bytes := range changed {
		r.changed[class] = uint32(min((bytes+classUnit-1)/classUnit, math.MaxUint32))
	}

	return r
}

func (r *record) has(flag uint8) bool { return r.flags&flag != 0 }

// work returns the bytes of content that a replay of the record produces.
func (r *record) work() (bytes int64) {
	for class, units := range r.changed {
		if classify.Class(class) != classify.ZeroBlock {
			bytes += int64(units) * classUnit
		}
	}
	return bytes
}

func (r *record) encode() []byte {
	b := append(make([]byte, 0, recordBytes), recordVersion, r.flags, 0, 0)
	b = binary.LittleEndian.AppendUint32(b, r.length)
	b = binary.LittleEndian.AppendUint64(b, r.number)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.time))
	b = binary.LittleEndian.AppendUint64(b, uint64(r.offset))
	for _, units := range r.changed {
		b = binary.LittleEndian.AppendUint32(b, units)
	}
	b = binary.LittleEndian.AppendUint32(b, uint32(r.unchangedUntil))
	b = binary.LittleEndian.AppendUint32(b, uint32(r.changedBy))
	return binary.LittleEndian.AppendUint32(b, crc32c.Sum(b))
}

// decodeRecord returns the zero record unless b is a valid record of the point with the given
// number.
func decodeRecord(b []byte, number uint64) record {
	if len(b) != recordBytes || b[0] != recordVersion || crc32c.Sum(b[:recordBytes-4]) != binary.LittleEndian.Uint32(b[recordBytes-4:]) {
		return record{}
	}

	r := record{
		flags:  b[1],
		length: binary.LittleEndian.Uint32(b[4:]),
		number: binary.LittleEndian.Uint64(b[8:]),
		time:   int64(binary.LittleEndian.Uint64(b[16:])),
		offset: int64(binary.LittleEndian.Uint64(b[24:])),

		unchangedUntil: lead(binary.LittleEndian.Uint32(b[52:])),
		changedBy:      lead(binary.LittleEndian.Uint32(b[56:])),
	}

	for class := range r.changed {
		r.changed[class] = binary.LittleEndian.Uint32(b[32+4*class:])
	}

	if r.number != number || r.offset < 0 {
		return record{}
	}
	return r
}

// frame is a checked frame of a data file.
type frame struct {
	encrypted bool
	payload   []byte
}

// sealFrame returns the head and the stored payload of the frame at an offset of the data file.
// encrypter may be nil.
func sealFrame(payload []byte, offset int64, encrypter *keys.Encrypter) (head, stored []byte) {
	head = make([]byte, frameHeadBytes)
	if encrypter != nil {
		head[4] = 1
		payload = encrypter.Encrypt(nil, payload, boundTo(offset))
	}
	binary.LittleEndian.PutUint32(head, uint32(len(payload)))
	binary.LittleEndian.PutUint32(head[5:], crc32c.Update(crc32c.Sum(head[:5]), payload))
	return head, payload
}

// boundTo returns the associated data with which a frame is encrypted.
func boundTo(offset int64) []byte {
	return binary.LittleEndian.AppendUint64([]byte("journal"), uint64(offset))
}

// frameReader reads the frames of one record.
type frameReader struct {
	file     io.ReaderAt
	at, end  int64
	lastFrom int64 // the offset of the frame that next has returned
}

func framesOf(file io.ReaderAt, r *record) *frameReader {
	return &frameReader{file: file, at: r.offset, end: r.offset + int64(r.length)}
}

// next returns the next frame, or io.EOF after the last one. Any other error matches ErrDamaged.
func (r *frameReader) next() (frame, error) {
	if r.at == r.end {
		return frame{}, io.EOF
	}

	damage := func(cause error) error { return fmt.Errorf("%w: frame at %d: %s", ErrDamaged, r.at, cause.Error()) }
	head := make([]byte, frameHeadBytes)
	if n, err := r.file.ReadAt(head, r.at); n < len(head) {
		return frame{}, damage(err)
	}

	length := int64(binary.LittleEndian.Uint32(head))
	if length > min(r.end-r.at-frameHeadBytes, queueBytesMax) {
		return frame{}, damage(errors.New("it is longer than its record"))
	}

	payload := make([]byte, length)
	if n, err := r.file.ReadAt(payload, r.at+frameHeadBytes); n < len(payload) {
		return frame{}, damage(err)
	}
	if crc32c.Update(crc32c.Sum(head[:5]), payload) != binary.LittleEndian.Uint32(head[5:]) {
		return frame{}, damage(errors.New("its checksum is wrong"))
	}

	r.lastFrom = r.at
	r.at += frameHeadBytes + length
	return frame{encrypted: head[4] != 0, payload: payload}, nil
}

// open returns the plaintext of the next frame, or io.EOF after the last one.
func (r *frameReader) open(ring *keys.Ring) ([]byte, error) {
	f, err := r.next()
	if err != nil || !f.encrypted {
		return f.payload, err
	}
	plain, err := ring.Open(f.payload, boundTo(r.lastFrom))
	if errors.Is(err, keys.ErrDamaged) {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return plain, err
}
