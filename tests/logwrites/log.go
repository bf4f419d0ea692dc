package logwrites

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
)

const (
	magic          = 0x6a736677736872
	version        = 1
	headerBytes    = 32 // size of an entry without its mark
	sectorBytesMin = 512
	sectorBytesMax = 64 << 10
)

// ErrFormat means that the input is not a dm-log-writes log or is damaged.
var ErrFormat = errors.New("no record of dm-log-writes")

// Flag is a set of bits that describe an entry.
type Flag uint64

// Flags of an entry; a plain write has none, or only Metadata.
const (
	Flush Flag = 1 << iota
	FUA
	Discard
	Mark
	Metadata
)

// Entry is one entry of a Log.
type Entry struct {
	Off, Len int64 // byte range on the device
	Flags    Flag
	Mark     string // set only if Flags has Mark

	data int64 // offset of the entry's data in the log
}

// Is reports whether the entry has the flag.
func (e *Entry) Is(f Flag) bool { return e.Flags&f != 0 }

// Log is a parsed dm-log-writes log.
type Log struct {
	Entries []Entry

	r           io.ReaderAt
	sectorBytes int64
}

// Open reads a log's entries but not their data. The error wraps ErrFormat if the log is invalid.
// The content of r must not change while the Log is in use.
func Open(r io.ReaderAt) (*Log, error) {
	head := make([]byte, sectorBytesMin)
	if _, err := r.ReadAt(head, 0); err != nil {
		return nil, fmt.Errorf("head of the record: %w", err)
	}

	m, v, n := binary.LittleEndian.Uint64(head), binary.LittleEndian.Uint64(head[8:]), binary.LittleEndian.Uint64(head[16:])
	sector := int64(binary.LittleEndian.Uint32(head[24:]))
	if m != magic || v != version || sector < sectorBytesMin || sector > sectorBytesMax || sector%sectorBytesMin != 0 {
		return nil, fmt.Errorf("%w: magic %#x, version %d, sectors of %d bytes", ErrFormat, m, v, sector)
	}

	l := &Log{r: r, sectorBytes: sector}
	at := sector
	for range n {
		e, next, err := l.entry(at)
		if err != nil {
			return nil, fmt.Errorf("entry %d of %d at %d: %w", len(l.Entries), n, at, err)
		}
		l.Entries = append(l.Entries, e)
		at = next
	}

	return l, nil
}

// entry reads the entry at offset at of the log, and returns it with the offset of the next entry.
func (l *Log) entry(at int64) (Entry, int64, error) {
	b := make([]byte, l.sectorBytes)
	if _, err := l.r.ReadAt(b, at); err != nil {
		return Entry{}, 0, err
	}

	first, count := binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])
	length := binary.LittleEndian.Uint64(b[24:])
	e := Entry{Flags: Flag(binary.LittleEndian.Uint64(b[16:])), data: at + l.sectorBytes}

	limit := uint64(math.MaxInt64/4) / uint64(l.sectorBytes)
	if first > limit || count > limit || length > uint64(l.sectorBytes-headerBytes) {
		return Entry{}, 0, fmt.Errorf("%w: %d sectors from %d on, mark of %d bytes", ErrFormat, count, first, length)
	}

	e.Off, e.Len = int64(first)*l.sectorBytes, int64(count)*l.sectorBytes
	next := e.data
	switch {
	case e.Is(Mark):
		e.Mark = string(b[headerBytes:][:length])
	case !e.Is(Discard):
		next += e.Len
	}

	if next < at || next > math.MaxInt64/4 {
		return Entry{}, 0, fmt.Errorf("%w: %d sectors", ErrFormat, count)
	}
	return e, next, nil
}
