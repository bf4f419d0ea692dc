package leaf

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/weirstor/weir/target/crc32c"
)

// TableFile is the file that stores a Table.
type TableFile interface {
	io.ReaderAt
	io.WriterAt
	Datasync() error
	// Punch makes [off, off+n) read as zeroes.
	Punch(off, n int64) error
	// NextData returns the first offset at or after off that may hold non-zero data, or io.EOF if there is none.
	NextData(off int64) (int64, error)
}

// Layout of a table file: a header page, then one little-endian entry of EntryBytes per block. An entry holds the leaf
// of its block; a short last block is hashed as if padded with zeroes. An entry of 0, which includes holes and anything
// past the end of the file, stands for the default given in the header.
const (
	TableHeaderBytes = 4096
	EntryBytes       = 8
	tableMagic       = "WEIRLEAF"
	TableVersion     = 1

	offTableVersion = 8
	offTableCRC     = 12
	offTableDefault = 16

	storedZero = ^uint64(0)     // the block is all zero
	storedBad  = ^uint64(0) - 1 // see Bad
	storedMax  = ^uint64(0) - 2 // leaves at or above this value are stored as this value
)

// ErrTable means that the file is not a leaf table, or has a format that this version cannot read.
var ErrTable = errors.New("not a leaf table")

// Table stores the leaves of one volume's base: the hash of each block when it was last written or first read. Its
// methods are safe for concurrent use if the file's are, but the caller must serialize calls for the same block.
type Table struct {
	file      TableFile
	zeroKnown bool // a block without an entry is known to be zero, rather than unknown
}

// CreateTable writes the header of a new table and syncs it. zeroKnown declares that all blocks are initially zero.
func CreateTable(f TableFile, zeroKnown bool) (*Table, error) {
	b := make([]byte, TableHeaderBytes)
	copy(b, tableMagic)
	binary.LittleEndian.PutUint32(b[offTableVersion:], TableVersion)
	if zeroKnown {
		b[offTableDefault] = 1
	}
	binary.LittleEndian.PutUint32(b[offTableCRC:], tableCRC(b))
	if _, err := f.WriteAt(b, 0); err != nil {
		return nil, fmt.Errorf("leaf table: %w", err)
	}
	if err := f.Datasync(); err != nil {
		return nil, fmt.Errorf("leaf table: %w", err)
	}
	return &Table{file: f, zeroKnown: zeroKnown}, nil
}

// OpenTable reads the header of a table.
func OpenTable(f TableFile) (*Table, error) {
	b := make([]byte, TableHeaderBytes)
	if n, err := f.ReadAt(b, 0); err != nil {
		return nil, fmt.Errorf("%w: %d bytes of header: %w", ErrTable, n, err)
	}
	if string(b[:len(tableMagic)]) != tableMagic {
		return nil, fmt.Errorf("%w: it begins with %q", ErrTable, b[:len(tableMagic)])
	}
	if v := binary.LittleEndian.Uint32(b[offTableVersion:]); v != TableVersion {
		return nil, fmt.Errorf("%w: format %d, this one knows %d", ErrTable, v, TableVersion)
	}
	if want, got := binary.LittleEndian.Uint32(b[offTableCRC:]), tableCRC(b); want != got {
		return nil, fmt.Errorf("%w: header checksum %08x, want %08x", ErrTable, got, want)
	}
	return &Table{file: f, zeroKnown: b[offTableDefault] == 1}, nil
}

// tableCRC returns the checksum of the header, with the checksum field treated as zero.
func tableCRC(b []byte) uint32 {
	return crc32c.SumBlanked(b[:TableHeaderBytes], offTableCRC)
}

// pagePool avoids allocating a buffer in each call.
var pagePool = sync.Pool{New: func() any { return new([TableHeaderBytes]byte) }}

// Bad can be passed to Store to mark a block that still contains damaged bytes. No leaf matches the block until it is
// completely rewritten.
const Bad = Leaf(storedBad)

// store returns the on-disk representation of l, which is never 0.
func store(l Leaf) uint64 {
	if l == 0 {
		return storedZero
	}
	return min(uint64(l), storedMax)
}

// Matches reports whether l is consistent with e. An unknown entry matches every leaf.
func (e Entry) Matches(l Leaf) bool { return !e.Known || e.stored == store(l) }

// Bad reports whether the block was marked with Bad.
func (e Entry) Bad() bool { return e.stored == storedBad }

// Entry is the information that a table has about one block.
type Entry struct {
	Known  bool // the entry was stored, or blocks without an entry are known to be zero
	set    bool // the entry was stored
	stored uint64
}

// Leaf returns the leaf in e. It returns false if the entry is unknown, is marked Bad, or has the stored value that
// several leaves share.
func (e Entry) Leaf() (Leaf, bool) {
	if e.stored == storedZero {
		return 0, e.Known
	}
	return Leaf(e.stored), e.Known && e.stored < storedMax
}

// Set reports whether the entry was stored.
func (e Entry) Set() bool { return e.set }

// Load fills entries with the entries of consecutive blocks, starting at block index.
func (t *Table) Load(entries []Entry, index int64) error {
	page := pagePool.Get().(*[TableHeaderBytes]byte)
	defer pagePool.Put(page)
	for len(entries) > 0 {
		n := min(len(entries), len(page)/EntryBytes)
		b := page[:n*EntryBytes]
		got, err := t.file.ReadAt(b, TableHeaderBytes+index*EntryBytes)
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("leaf table at block %d: %w", index, err)
		}
		clear(b[got:])
		for i := range entries[:n] {
			entries[i] = t.entry(binary.LittleEndian.Uint64(b[i*EntryBytes:]))
		}
		entries, index = entries[n:], index+int64(n)
	}
	return nil
}

func (t *Table) entry(stored uint64) Entry {
	if stored != 0 {
		return Entry{Known: true, set: true, stored: stored}
	}
	return Entry{Known: t.zeroKnown, stored: storedZero}
}

// Store sets the leaves of consecutive blocks, starting at block index. They are durable after Sync.
func (t *Table) Store(leaves []Leaf, index int64) error {
	page := pagePool.Get().(*[TableHeaderBytes]byte)
	defer pagePool.Put(page)
	for len(leaves) > 0 {
		n := min(len(leaves), len(page)/EntryBytes)
		for i, l := range leaves[:n] {
			put(page[i*EntryBytes:], l)
		}
		if _, err := t.file.WriteAt(page[:n*EntryBytes], TableHeaderBytes+index*EntryBytes); err != nil {
			return fmt.Errorf("leaf table at block %d: %w", index, err)
		}
		leaves, index = leaves[n:], index+int64(n)
	}
	return nil
}

func put(entry []byte, l Leaf) {
	stored := store(l)
	if l == Bad {
		stored = storedBad
	}
	binary.LittleEndian.PutUint64(entry, stored)
}

// StoreEach sets the leaves of the given blocks, which must be in ascending order, with one write per page of the file.
// It rewrites the entries between them unchanged, so no other store may run concurrently. The leaves are durable after
// Sync.
func (t *Table) StoreEach(blocks []int64, leaves []Leaf) error {
	const perPage = TableHeaderBytes / EntryBytes
	page := pagePool.Get().(*[TableHeaderBytes]byte)
	defer pagePool.Put(page)
	for len(blocks) > 0 {
		first := blocks[0]
		n, _ := slices.BinarySearch(blocks, (first/perPage+1)*perPage)
		b, off := page[:(blocks[n-1]-first+1)*EntryBytes], TableHeaderBytes+first*EntryBytes
		if len(b) > n*EntryBytes {
			got, err := t.file.ReadAt(b, off)
			if err != nil && !errors.Is(err, io.EOF) {
				return fmt.Errorf("leaf table at block %d: %w", first, err)
			}
			clear(b[got:])
		}
		for i, block := range blocks[:n] {
			put(b[(block-first)*EntryBytes:], leaves[i])
		}
		if _, err := t.file.WriteAt(b, off); err != nil {
			return fmt.Errorf("leaf table at block %d: %w", first, err)
		}
		blocks, leaves = blocks[n:], leaves[n:]
	}
	return nil
}

// punchBlocksMin is the number of zeroed blocks from which StoreZero punches a hole instead of storing an entry per block.
// The leaves of those blocks become unknown, and the blocks are read when their leaves are needed. The value
// corresponds to 1 GiB of data and 2 MiB of entries.
const punchBlocksMin = 1 << 18

// StoreZero records that the caller has zeroed n blocks, starting at block index. The change is durable after Sync.
func (t *Table) StoreZero(index, n int64) error {
	if t.zeroKnown || n >= punchBlocksMin {
		if err := t.file.Punch(TableHeaderBytes+index*EntryBytes, n*EntryBytes); err != nil {
			return fmt.Errorf("leaf table at block %d: %w", index, err)
		}
		return nil
	}
	var zeroes [256]Leaf
	for ; n > 0; index, n = index+int64(len(zeroes)), n-int64(len(zeroes)) {
		if err := t.Store(zeroes[:min(n, int64(len(zeroes)))], index); err != nil {
			return err
		}
	}
	return nil
}

// Scan calls fn for every block below end whose entry was stored, in order, until fn returns false.
func (t *Table) Scan(end int64, fn func(index int64, e Entry) bool) error {
	return t.ScanFrom(0, end, fn)
}

// ScanFrom is like Scan but starts at block index.
func (t *Table) ScanFrom(index, end int64, fn func(index int64, e Entry) bool) error {
	var entries [TableHeaderBytes / EntryBytes]Entry
	for index < end {
		off, err := t.file.NextData(TableHeaderBytes + index*EntryBytes)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("leaf table at block %d: %w", index, err)
		}
		index = max(index, (off-TableHeaderBytes)/EntryBytes)
		n := max(0, min(int64(len(entries)), end-index))
		if err := t.Load(entries[:n], index); err != nil {
			return err
		}
		for i, e := range entries[:n] {
			if e.set && !fn(index+int64(i), e) {
				return nil
			}
		}
		index += n
	}
	return nil
}

// Find returns the first block in [index, end) whose entry satisfies fn, or end if there is none. If fn rejects the
// default entry, Find skips each hole in the file in one step.
func (t *Table) Find(index, end int64, fn func(e Entry) bool) (int64, error) {
	var entries [TableHeaderBytes / EntryBytes]Entry
	leap := !fn(t.entry(0))
	for index < end {
		if leap {
			off, err := t.file.NextData(TableHeaderBytes + index*EntryBytes)
			if errors.Is(err, io.EOF) {
				return end, nil
			}
			if err != nil {
				return index, fmt.Errorf("leaf table at block %d: %w", index, err)
			}
			index = max(index, (off-TableHeaderBytes)/EntryBytes)
		}
		n := max(0, min(int64(len(entries)), end-index))
		if err := t.Load(entries[:n], index); err != nil {
			return index, err
		}
		for i, e := range entries[:n] {
			if fn(e) {
				return index + int64(i), nil
			}
		}
		index += n
	}
	return end, nil
}

// Sync makes all stored entries durable.
func (t *Table) Sync() error { return t.file.Datasync() }
