package wal

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/crc32c"
)

// A record's header is the only place that says which range the record changes. If it were lost,
// any block of any volume could be out of date. Each live segment therefore has a header file with
// a second copy of its headers, so that damage to the segment costs only the blocks whose payload
// is affected. Header files are never synced and their errors are ignored: if one is missing or
// incomplete, only redundancy is lost.

// Layout of a header file: a sequence of chunks, each a header and entries. An entry is a record
// header with the record's offset in place of the CRC, followed by the padded payload unless the
// record is a write.
const (
	headerFilePrefix = "headers-"
	chunkMagic       = "WEIRHDRS"
	chunkVersion     = 1
	chunkHeaderBytes = 56
	chunkBytes       = 16 << 10 // a chunk ends when its buffer is full

	offChunkVersion     = 8
	offChunkCRC         = 12
	offChunkLength      = 16
	offChunkFile        = 20
	offChunkGroup       = 24
	offChunkNumber      = 40
	offChunkIncarnation = 48

	// kindClosed occurs only in header files. It says that the log was closed, and that Seq was its
	// last record.
	kindClosed Kind = 0
)

func headerFileName(dir string, number uint64) string {
	return filepath.Join(dir, fmt.Sprint(headerFilePrefix, number))
}

// headerFileNumber returns the segment number in the name of a header file.
func headerFileNumber(name string) (number uint64, ok bool) {
	_, err := fmt.Sscanf(name, headerFilePrefix+"%d", &number)
	return number, err == nil && name == fmt.Sprint(headerFilePrefix, number)
}

// chunk is a part of a header file that is not written yet.
type chunk struct {
	seg *segment
	buf []byte // begins with space for the chunk's header
}

// pendingHeaders collects entries. The log's lock guards it.
type pendingHeaders []chunk

// add appends the entry for r, which is at offset off of s.
func (p *pendingHeaders) add(s *segment, off int64, r *Record) {
	var payload []byte
	if r.Kind != KindWrite {
		payload = r.Payload
	}

	size := HeaderBytes + int(align(int64(len(payload)), recordAlign))
	if n := len(*p); n == 0 || (*p)[n-1].seg != s {
		*p = append(*p, chunk{s, make([]byte, chunkHeaderBytes, chunkHeaderBytes+8*size)})
	} else if last := (*p)[n-1].buf; len(last)+size > cap(last) {
		*p = append(*p, chunk{s, make([]byte, chunkHeaderBytes, max(chunkBytes, chunkHeaderBytes+size))})
	}

	c := &(*p)[len(*p)-1]
	entry := c.buf[len(c.buf):][:size]
	putHeader(entry, r)
	binary.LittleEndian.PutUint32(entry[offCRC:], uint32(off/recordAlign))
	copy(entry[HeaderBytes:], payload)
	c.buf = c.buf[:len(c.buf)+size]
}

// encode completes the header of c.
func (c chunk) encode() []byte {
	le, file := binary.LittleEndian, 0
	_, _ = fmt.Sscanf(filepath.Base(c.seg.name), "log-%d.seg", &file) // segmentName made the name
	copy(c.buf, chunkMagic)
	le.PutUint32(c.buf[offChunkVersion:], chunkVersion)
	le.PutUint32(c.buf[offChunkLength:], uint32(len(c.buf)))
	le.PutUint32(c.buf[offChunkFile:], uint32(file))
	copy(c.buf[offChunkGroup:], c.seg.Group.UUID[:])
	le.PutUint64(c.buf[offChunkNumber:], c.seg.Number)
	le.PutUint64(c.buf[offChunkIncarnation:], c.seg.Incarnation)
	le.PutUint32(c.buf[offChunkCRC:], crc32c.SumBlanked(c.buf, offChunkCRC))
	return c.buf
}

// headerWriter writes and removes the header files. Its lock is taken before the log's, and guards
// segment.copied.
type headerWriter struct {
	sync.Mutex
	opt *Options
}

// CopyHeaders writes the headers of the records that were reserved since the previous call to the
// header files. It does not wait for the disk. The owner must call it regularly, because the
// headers are kept in memory until then.
func (l *Log) CopyHeaders() {
	l.headers.Lock()
	defer l.headers.Unlock()

	l.mu.Lock()
	chunks := l.mu.headers
	l.mu.headers = nil
	if cur := l.mu.cur; cur.copied == 0 && len(chunks) == 0 || len(chunks) > 0 && chunks[len(chunks)-1].seg != cur {
		chunks = append(chunks, chunk{cur, make([]byte, chunkHeaderBytes)}) // an empty segment is identified too
	}
	l.mu.Unlock()

	for len(chunks) > 0 {
		s := chunks[0].seg
		var bufs [][]byte
		for ; len(chunks) > 0 && chunks[0].seg == s; chunks = chunks[1:] {
			bufs = append(bufs, chunks[0].encode())
		}
		if l.find(s.Number) != nil {
			l.headers.appendLocked(s, bufs)
		}
	}
}

func (w *headerWriter) appendLocked(s *segment, bufs [][]byte) {
	name := headerFileName(w.opt.Dir, s.Number)
	f, err := w.opt.FS.Open(name)
	if err != nil {
		if f, err = w.opt.FS.Create(name); err != nil {
			return
		}
		s.copied = 0
	}
	defer f.Close()

	if f.WritevAt(bufs, s.copied) == nil {
		for _, b := range bufs {
			s.copied += int64(len(b))
		}
	}
}

// remove deletes the header files of segments that are no longer live. Recovery deletes any that
// remain.
func (w *headerWriter) remove(list []*segment) {
	w.Lock()
	defer w.Unlock()
	for _, s := range list {
		_ = w.opt.FS.Remove(headerFileName(w.opt.Dir, s.Number))
	}
}

// headerFile is the valid part of a segment's header file.
type headerFile struct {
	bytes       int64 // length of the valid part; 0 if there is none, and the other fields are then unset
	file        int   // the number in the name of the segment's file
	incarnation uint64
	entries     [][]byte  // by ascending sequence number
	closed      bool      // the log was closed in this segment
	last        ident.Seq // of the last entry
}

// readHeaderFile reads the header file of a segment. A missing or unreadable file counts as empty.
func readHeaderFile(opt *Options, number uint64) headerFile {
	f, err := opt.FS.Open(headerFileName(opt.Dir, number))
	if err != nil {
		return headerFile{}
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return headerFile{}
	}
	b := make([]byte, min(size, 4*opt.SegmentBytes))
	return decodeHeaderFile(b[:readSome(f, b, 0)], opt.Group, number)
}

// decodeHeaderFile decodes chunks up to the first one that is invalid or belongs to another
// segment. The result refers to b.
func decodeHeaderFile(b []byte, group ident.GroupID, number uint64) (h headerFile) {
	le := binary.LittleEndian
	for len(b) >= chunkHeaderBytes && string(b[:len(chunkMagic)]) == chunkMagic && le.Uint32(b[offChunkVersion:]) == chunkVersion {
		n, incarnation := int64(le.Uint32(b[offChunkLength:])), le.Uint64(b[offChunkIncarnation:])
		if n < chunkHeaderBytes || n > int64(len(b)) || le.Uint32(b[offChunkCRC:]) != crc32c.SumBlanked(b[:n], offChunkCRC) ||
			ident.UUID(b[offChunkGroup:]) != group.UUID || le.Uint64(b[offChunkNumber:]) != number || h.bytes > 0 && incarnation != h.incarnation {
			break
		}

		h.bytes, h.file, h.incarnation = h.bytes+n, int(le.Uint32(b[offChunkFile:])), incarnation

		for rest := b[chunkHeaderBytes:n]; len(rest) >= HeaderBytes; {
			kind, size := Kind(rest[offKind]), int64(HeaderBytes)
			if kind != KindWrite {
				size += align(int64(le.Uint32(rest[offPayload:])), recordAlign)
			}
			if size > int64(len(rest)) || kind != kindClosed && entrySeq(rest) <= h.last {
				break
			}
			if h.last, h.closed = entrySeq(rest), kind == kindClosed; !h.closed {
				h.entries = append(h.entries, rest[:size])
			}
			rest = rest[size:]
		}

		b = b[n:]
	}

	return h
}

func entrySeq(entry []byte) ident.Seq { return ident.Seq(binary.LittleEndian.Uint64(entry[offSeq:])) }

// record returns the record with the sequence number seq, and its offset in a segment of
// segmentBytes. The payload of a write has the right length, but not its content.
func (h *headerFile) record(seq ident.Seq, segmentBytes int64) (r Record, off int64, ok bool) {
	i, ok := slices.BinarySearchFunc(h.entries, seq, func(e []byte, seq ident.Seq) int { return cmp.Compare(entrySeq(e), seq) })
	if !ok {
		return Record{}, 0, false
	}

	entry := h.entries[i]
	r, n := parseHeader(entry)
	off = int64(binary.LittleEndian.Uint32(entry[offCRC:])) * recordAlign
	if !r.valid(n) || off < PageBytes || off+RecordBytes(n) > segmentBytes {
		return Record{}, 0, false
	}

	if r.Kind == KindWrite {
		r.Payload, r.Damaged = make([]byte, n), true
	} else {
		r.Payload = entry[HeaderBytes:][:n]
	}

	return r, off, true
}
