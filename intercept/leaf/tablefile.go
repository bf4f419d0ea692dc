package leaf

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/weirstor/weir/target/crc32c"
	"github.com/zeebo/xxh3"
)

// TableFile is the file that stores a Table.
type TableFile interface {
	io.ReaderAt
	io.WriterAt
	Datasync() error
}

// Layout of a table file; docs/dev/formats/write-log.md, section 5, is the specification. After the
// header come groups of one index page and PageEntries entry pages. Each sector of a page has its
// own checksum, because a sector is the largest unit that a disk writes atomically.
const (
	TableVersion     = 2
	TableHeaderBytes = 4096
	EntryBytes       = 8
	SectorEntries    = 63
	PageEntries      = SectorEntries * pageSectors

	sectorBytes = 512
	pageBytes   = 4096
	pageSectors = pageBytes / sectorBytes
	tableMagic  = "WEIRLEAF"

	offTableVersion    = 8
	offTableCRC        = 12
	offTableDefault    = 16
	offTableID         = 24
	offTableGeneration = 32
	offTablePages      = 40
)

var (
	// ErrTable means that a leaf table is damaged, or is not the file that was last synced.
	ErrTable = errors.New("leaf table is damaged")
	// ErrNewerTable means that a leaf table is intact, but has a format that this version cannot
	// read.
	ErrNewerTable = errors.New("leaf table written by a newer version of weir")
)

// Default says what is known about the blocks for which a table has no entry.
type Default uint8

const (
	DefaultUnknown Default = iota // they may have any content
	DefaultZero                   // they contain zeroes
	DefaultBad                    // they count as marked with Bad
)

func (d Default) String() string {
	return [...]string{"not known yet", "zero", "damaged"}[d]
}

// Mark identifies a durable state of a table. The table's owner stores it in another file, so that
// OpenTable can detect a table that was truncated, or replaced by an older copy.
type Mark struct {
	ID         uint64 // chosen at random when the table is created; never 0
	Generation uint64 // increases with each sync that follows a change
	Pages      int64  // number of entry pages
}

// header is the first page of a table file. All its fields are in the first sector.
type header struct {
	version uint32
	absent  Default
	mark    Mark // zero in version 1
}

func (h header) encode() []byte {
	b, le := make([]byte, TableHeaderBytes), binary.LittleEndian
	copy(b, tableMagic)
	le.PutUint32(b[offTableVersion:], h.version)
	b[offTableDefault] = byte(h.absent)
	le.PutUint64(b[offTableID:], h.mark.ID)
	le.PutUint64(b[offTableGeneration:], h.mark.Generation)
	le.PutUint64(b[offTablePages:], uint64(h.mark.Pages))
	le.PutUint32(b[offTableCRC:], crc32c.SumBlanked(b, offTableCRC))
	return b
}

func readHeader(f io.ReaderAt) (header, error) {
	b, le := make([]byte, TableHeaderBytes), binary.LittleEndian
	if err := readPadded(f, b, 0); err != nil {
		return header{}, fmt.Errorf("header of the leaf table: %w", err)
	}
	if string(b[:len(tableMagic)]) != tableMagic {
		return header{}, fmt.Errorf("%w: it begins with %q", ErrTable, b[:len(tableMagic)])
	}
	if want, got := le.Uint32(b[offTableCRC:]), crc32c.SumBlanked(b, offTableCRC); want != got {
		return header{}, fmt.Errorf("%w: header checksum %08x, want %08x", ErrTable, got, want)
	}

	h := header{
		version: le.Uint32(b[offTableVersion:]),
		absent:  Default(b[offTableDefault]),
		mark: Mark{
			ID:         le.Uint64(b[offTableID:]),
			Generation: le.Uint64(b[offTableGeneration:]),
			Pages:      int64(le.Uint64(b[offTablePages:])),
		},
	}

	switch {
	case h.version > TableVersion:
		return header{}, fmt.Errorf("%w: format %d, this one knows %d", ErrNewerTable, h.version, TableVersion)
	case h.version == 0 || h.absent > DefaultBad || h.mark.Pages < 0:
		return header{}, fmt.Errorf("%w: invalid header", ErrTable)
	}

	return h, nil
}

// readPadded fills b from f at off, with zeroes beyond the end of the file.
func readPadded(f io.ReaderAt, b []byte, off int64) error {
	n, err := f.ReadAt(b, off)
	if errors.Is(err, io.EOF) {
		clear(b[n:])
		return nil
	}
	return err
}

// groupOffset returns the file offset of a group, which begins with its index page.
func groupOffset(group int64) int64 { return TableHeaderBytes + group*(1+PageEntries)*pageBytes }

// pageOffset returns the file offset of an entry page.
func pageOffset(page int64) int64 {
	return groupOffset(page/PageEntries) + (1+page%PageEntries)*pageBytes
}

// indexOffset returns the file offset of the sector that holds item i of the index.
func indexOffset(i int64) int64 {
	return groupOffset(i/PageEntries) + i%PageEntries/SectorEntries*sectorBytes
}

// EntryOffset returns the file offset of the entry of a block.
func EntryOffset(block int64) int64 {
	return pageOffset(block/PageEntries) + int64(slotOffset(int(block%PageEntries)))
}

// slotOffset returns the offset of entry i in a run of sectors.
func slotOffset(i int) int { return i/SectorEntries*sectorBytes + i%SectorEntries*EntryBytes }

// sectorSum returns the checksum of a sector. It depends on the table's ID and on the sector's file
// offset, so a sector of another table, or one that was written to the wrong place, is invalid.
func sectorSum(sector []byte, id uint64, off int64) uint64 {
	return xxh3.Hash(sector[:SectorEntries*EntryBytes]) ^ id ^ uint64(off)*0x9e3779b97f4a7c15
}

// sealSectors sets the checksums of the sectors in b, which starts at file offset off.
func sealSectors(b []byte, id uint64, off int64) {
	for ; len(b) > 0; b, off = b[sectorBytes:], off+sectorBytes {
		binary.LittleEndian.PutUint64(b[SectorEntries*EntryBytes:], sectorSum(b, id, off))
	}
}

// validSectors reports whether all sectors in b, which starts at file offset off, have the right
// checksum.
func validSectors(b []byte, id uint64, off int64) bool {
	for ; len(b) > 0; b, off = b[sectorBytes:], off+sectorBytes {
		if binary.LittleEndian.Uint64(b[SectorEntries*EntryBytes:]) != sectorSum(b, id, off) {
			return false
		}
	}
	return true
}
