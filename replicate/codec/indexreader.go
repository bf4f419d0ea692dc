package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/crc32c"
)

// Reasons why an index file is not loaded.
var (
	ErrIndexDamaged = errors.New("the index file is damaged")
	ErrIndexUnfit   = errors.New("the index file does not fit this build, the size of the volumes or the memory limit")
)

const (
	indexVolumeBytes = 16 + 8 // ID, and the end of the scanned range
	indexVolumesMax  = 1 << 16
)

// WantsIndex reports whether the Encoder uses an index and has none yet.
func (e *Encoder) WantsIndex() bool { return e.index == nil && e.opt.IndexBytes >= 0 }

// LoadIndex replaces the index with a file from an IndexWriter. volumes must list all volumes of
// the group; only their sizes are used. After an error the Encoder is unchanged. For any input,
// memory stays within the limit of the index, plus one record.
//
// Scan continues where it was. Unless the file is current, which means saved at the given recovery
// point, the index lacks the newest content. That costs less than reading all volumes again.
func (e *Encoder) LoadIndex(file io.Reader, volumes []VolumeChange, point ident.Point) (current bool, err error) {
	limit, total := e.indexLimit(volumes)
	r := indexReader{file: file}
	sub, saved, err := r.header()
	if err != nil {
		return false, err
	}
	if sub < subBlockFor(limit, total) || sub > subBlockFor(limit, withGrowth(total)) {
		return false, fmt.Errorf("%w: sub-blocks of %d bytes", ErrIndexUnfit, sub)
	}

	x := newIndexOf(sub, limit, withGrowth(total))
	for i := range x.table.parts {
		if err := r.part(x, &x.table.parts[i]); err != nil {
			return false, err
		}
	}

	if err := r.locations(x); err != nil {
		return false, err
	}

	e.index = x
	return saved == point.Digest, nil
}

// indexReader parses an index file.
type indexReader struct {
	file    io.Reader
	buf     []byte
	slotMax uint32 // the highest slot that an entry refers to
}

// record returns the payload of the next record, which is valid until the next call. It returns
// tooLong for a payload of more than limit bytes.
func (r *indexReader) record(limit int, tooLong error) ([]byte, error) {
	var head [indexRecordHead]byte
	if _, err := io.ReadFull(r.file, head[:]); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrIndexDamaged, err)
	}

	n := int(binary.LittleEndian.Uint32(head[:]))
	if n > limit {
		return nil, fmt.Errorf("%w: a record of %d bytes", tooLong, n)
	}

	r.buf = slices.Grow(r.buf[:0], n)[:n]
	if _, err := io.ReadFull(r.file, r.buf); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrIndexDamaged, err)
	}
	if crc32c.Sum(r.buf) != binary.LittleEndian.Uint32(head[4:]) {
		return nil, fmt.Errorf("%w: wrong checksum", ErrIndexDamaged)
	}
	return r.buf, nil
}

func (r *indexReader) header() (sub int, point ident.Digest, err error) {
	b, err := r.record(blockSize, ErrIndexDamaged)
	if err != nil {
		return 0, point, err
	}
	if len(b) < len(indexMagic)+4 || string(b[:len(indexMagic)]) != indexMagic {
		return 0, point, fmt.Errorf("%w: wrong magic number", ErrIndexDamaged)
	}
	if v := binary.LittleEndian.Uint32(b[8:]); v != indexVersion {
		return 0, point, fmt.Errorf("%w: version %d", ErrIndexUnfit, v)
	}
	if len(b) != indexHeaderBytes || bits.OnesCount32(binary.LittleEndian.Uint32(b[12:])) != 1 {
		return 0, point, fmt.Errorf("%w: invalid header", ErrIndexDamaged)
	}
	return int(binary.LittleEndian.Uint32(b[12:])), ident.Digest(b[16:]), nil
}

// part reads the part p of x.
func (r *indexReader) part(x *index, p *part) error {
	b, err := r.record(1+(1+bucketWays*entryBytes)<<x.table.bitsMax, ErrIndexUnfit)
	switch {
	case err != nil:
		return err
	case len(b) == 0:
		return fmt.Errorf("%w: an empty part", ErrIndexDamaged)
	case uint(b[0]) > x.table.bitsMax:
		return fmt.Errorf("%w: a part of %d bits", ErrIndexUnfit, b[0])
	}

	p.bits, b = uint(b[0]), b[1:]
	p.entries = make([]uint32, bucketWays<<p.bits)

	low, lowest, highest := uint32(1)<<(leastReach+p.bits)-1, x.per, uint32(0)
	for bucket := range slices.Chunk(p.entries, bucketWays) {
		if len(b) == 0 || b[0] > bucketWays || len(b) <= int(b[0])*entryBytes {
			return fmt.Errorf("%w: invalid bucket", ErrIndexDamaged)
		}
		n := int(b[0])
		for i := range n {
			bucket[i] = binary.LittleEndian.Uint32(b[1+i*entryBytes:])
			lowest, highest = min(lowest, bucket[i]&low), max(highest, bucket[i]&low)
		}
		p.used, b = p.used+n, b[1+n*entryBytes:]
	}

	if len(b) > 0 || lowest < x.per {
		return fmt.Errorf("%w: invalid part", ErrIndexDamaged)
	}

	r.slotMax = max(r.slotMax, highest/x.per)
	return nil
}

// locations reads the volumes and slots of x, and checks that every entry has a slot.
func (r *indexReader) locations(x *index) error {
	b, err := r.record(8+indexVolumesMax*indexVolumeBytes+8*x.limit, ErrIndexUnfit)
	if err != nil {
		return err
	}

	invalid := fmt.Errorf("%w: invalid locations", ErrIndexDamaged)
	if len(b) < 8 {
		return invalid
	}

	volumes, next := int(binary.LittleEndian.Uint32(b)), int(binary.LittleEndian.Uint32(b[4:]))
	rest := len(b) - 8 - volumes*indexVolumeBytes
	slots := 1 + rest/8
	if rest < 0 || rest%8 != 0 || int(r.slotMax) >= slots || next < 1 || next > max(1, slots-1) {
		return invalid
	}
	if slots > x.limit {
		return fmt.Errorf("%w: %d slots", ErrIndexUnfit, slots)
	}

	for v := range slices.Chunk(b[8:len(b)-rest], indexVolumeBytes) {
		id, scanned := ident.VolumeID{UUID: ident.UUID(v)}, binary.LittleEndian.Uint64(v[16:])
		if scanned > MaxOffset {
			return invalid
		}
		x.numbers[id], x.volumes, x.scanned[id] = uint64(len(x.volumes)), append(x.volumes, id), int64(scanned)
	}

	for k := range slices.Chunk(b[len(b)-rest:], 8) {
		s := slot(binary.LittleEndian.Uint64(k))
		if int(s>>32) >= volumes {
			return invalid
		}
		x.first[s], x.slots = uint32(len(x.slots)), append(x.slots, s)
	}

	x.next = next
	return nil
}
