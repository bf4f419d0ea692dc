package codec

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/crc32c"
)

// The format of an index file, from docs/dev/formats/index.md. A change to the choice of peaks, to
// their fingerprint or to the layout of the table needs a new version.
const (
	indexMagic       = "WEIRINDX"
	indexVersion     = 1
	indexRecordHead  = 8 // length and CRC
	indexHeaderBytes = len(indexMagic) + 4 + 4 + len(ident.Digest{})
)

// ErrIndexReplaced means that the index was dropped or replaced while an IndexWriter was encoding
// it.
var ErrIndexReplaced = errors.New("the index was replaced while it was being saved")

// IndexWriter encodes the index of an Encoder as a file, one record at a time. The Encoder may be
// used between two records, but not during a call.
type IndexWriter struct {
	enc   *Encoder
	index *index
	point ident.Digest
	added int64 // index.added at the first record
	next  int   // number of the next record
}

// SaveIndex returns a writer for the index, or nil if there is no index. point is the newest
// recovery point whose epoch the Encoder has accepted.
func (e *Encoder) SaveIndex(point ident.Point) *IndexWriter {
	if e.index == nil {
		return nil
	}
	return &IndexWriter{enc: e, index: e.index, point: point.Digest, added: e.index.added}
}

// IndexEntries returns the number of entries in the index, and the number that were added since it
// was saved or loaded.
func (e *Encoder) IndexEntries() (all, unsaved int64) {
	if e.index == nil {
		return 0, 0
	}
	_, used := e.index.table.size()
	return int64(used), e.index.added - e.index.saved
}

// Size returns the approximate size of the file in bytes.
func (w *IndexWriter) Size() int64 {
	capacity, used := w.index.table.size()
	return int64(capacity/bucketWays + used*entryBytes + len(w.index.slots)*8)
}

// Next appends the next record to dst, and reports whether more follow. A record holds at most
// 1/256 of the index.
func (w *IndexWriter) Next(dst []byte) (out []byte, more bool, err error) {
	x := w.index
	if w.enc.index != x {
		return dst, false, ErrIndexReplaced
	}

	at := len(dst)

	dst = append(dst, make([]byte, indexRecordHead)...)
	switch {
	case w.next == 0:
		dst = binary.LittleEndian.AppendUint32(append(dst, indexMagic...), indexVersion)
		dst = append(binary.LittleEndian.AppendUint32(dst, uint32(x.sub)), w.point[:]...)
	case w.next <= len(x.table.parts):
		dst = x.table.parts[w.next-1].appendTo(dst)
	default: // last, so that it lists the slots of entries that were added meanwhile
		dst = x.appendLocations(dst)
	}

	payload := dst[at+indexRecordHead:]
	binary.LittleEndian.PutUint32(dst[at:], uint32(len(payload)))
	binary.LittleEndian.PutUint32(dst[at+4:], crc32c.Sum(payload))
	w.next++
	return dst, w.next < len(x.table.parts)+2, nil
}

// Saved records that the file is stored. It affects IndexEntries.
func (w *IndexWriter) Saved() { w.index.saved = w.added }

// appendTo appends the number of bits, and then the count and the entries of each bucket.
func (p *part) appendTo(dst []byte) []byte {
	dst = append(slices.Grow(dst, 1+len(p.entries)/bucketWays+p.used*entryBytes), byte(p.bits))
	for bucket := range slices.Chunk(p.entries, bucketWays) {
		count := len(dst)
		dst = append(dst, 0)
		for _, e := range bucket {
			if e == 0 {
				break
			}
			dst = binary.LittleEndian.AppendUint32(dst, e)
			dst[count]++
		}
	}

	return dst
}

// appendLocations appends the volumes with the progress of their scans, and the slots.
func (x *index) appendLocations(dst []byte) []byte {
	volumes := slices.Clone(x.volumes)
	for _, v := range inOrder(slices.Collect(maps.Keys(x.scanned))) {
		if _, ok := x.numbers[v]; !ok {
			volumes = append(volumes, v)
		}
	}

	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(volumes)))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(x.next))
	for _, v := range volumes {
		dst = binary.LittleEndian.AppendUint64(append(dst, v.UUID[:]...), uint64(x.scanned[v]))
	}

	for _, s := range x.slots[1:] {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(s))
	}

	return dst
}
