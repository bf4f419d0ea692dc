package leaf

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
)

// Table stores the leaves of one volume's base: the hash of each block when it was last written or
// first read. Its methods are safe for concurrent use if the file's are, but the caller must
// serialize calls for the same block.
//
// The file is sparse, and its index lists the pages that exist. A hole in the file therefore has no
// meaning: a listed page that reads as zeroes is damaged, and a page that is not listed is never
// read.
type Table struct {
	file    TableFile
	id      uint64
	serial  uint64 // see tablesOpened
	absent  Default
	rebuild Rebuilder

	storing sync.Mutex // serializes writes to the file, and guards the next four fields
	changed bool       // there are writes that stamped does not cover
	stamped Mark       // the mark in the header
	tail    []int64    // the items of the index from position tailAt on, including those that are not written yet
	tailAt  int64      // a multiple of SectorEntries

	mu     sync.RWMutex
	pages  pageSet
	synced Mark
}

// Rebuilder computes replacements for damaged entries: it fills leaves with the leaves of the
// blocks from first on. It must not call the table.
type Rebuilder func(leaves []Leaf, first int64) error

// CreateTable writes the header of a new table and syncs it.
func CreateTable(f TableFile, absent Default) (*Table, error) {
	mark := Mark{ID: max(rand.Uint64(), 1)}
	if _, err := f.WriteAt(header{TableVersion, absent, mark}.encode(), 0); err != nil {
		return nil, fmt.Errorf("leaf table: %w", err)
	}
	if err := f.Datasync(); err != nil {
		return nil, fmt.Errorf("leaf table: %w", err)
	}
	return &Table{file: f, id: mark.ID, serial: tablesOpened.Add(1), absent: absent, stamped: mark, synced: mark}, nil
}

// OpenTable opens a table, given a result of its Mark method, or the zero Mark for its initial
// state. It reads only the header and the index. Entries that were stored after that mark may be
// lost. It returns ErrTable if the header or the index is damaged, or if the file is older than the
// mark.
func OpenTable(f TableFile, mark Mark) (*Table, error) {
	h, err := readHeader(f)
	switch {
	case err != nil:
		return nil, err
	case h.version != TableVersion || mark.ID != 0 && mark.ID != h.mark.ID:
		return nil, fmt.Errorf("%w: it was replaced by another table", ErrTable)
	case h.mark.Generation < mark.Generation:
		return nil, fmt.Errorf("%w: it was replaced by an older copy, generation %d instead of %d", ErrTable, h.mark.Generation, mark.Generation)
	}

	mark.ID = h.mark.ID

	// The file may have entries that no mark covers yet, so it counts as changed.
	t := &Table{
		file:    f,
		id:      mark.ID,
		serial:  tablesOpened.Add(1),
		absent:  h.absent,
		changed: true,
		stamped: h.mark,
		synced:  mark,
	}

	if err := t.readIndex(mark.Pages); err != nil {
		return nil, err
	}
	return t, nil
}

// pagesMax is more pages than a volume of the largest possible size needs.
const pagesMax = 1 << 43

// readIndex reads the first n items of the index.
func (t *Table) readIndex(n int64) error {
	var page [pageBytes]byte
	t.tailAt = n - n%SectorEntries

	for at := int64(0); at < n; at += PageEntries {
		count := int(min(n-at, PageEntries))
		b := page[:(count+SectorEntries-1)/SectorEntries*sectorBytes]
		if err := t.readSectors(b, indexOffset(at)); err != nil {
			return err
		}

		for i := range count {
			item := binary.LittleEndian.Uint64(b[slotOffset(i):])
			if item == 0 || item > pagesMax {
				return fmt.Errorf("%w: its index has %d of %d pages", ErrTable, at+int64(i), n)
			}
			t.pages.add(int64(item - 1))
			if at+int64(i) >= t.tailAt {
				t.tail = append(t.tail, int64(item-1))
			}
		}
	}

	return nil
}

// SetRebuilder makes the table replace damaged entries with the results of fn. Without it, they
// cause ErrTable. It must be called before the table is shared.
func (t *Table) SetRebuilder(fn Rebuilder) { t.rebuild = fn }

// Default returns what is known about blocks without an entry.
func (t *Table) Default() Default { return t.absent }

// Mark returns the table's state at the last successful Sync.
func (t *Table) Mark() Mark {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.synced
}

func (t *Table) hasPage(page int64) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.pages.has(page)
}

// skipAbsent returns the first block in [index, end) whose page exists, or end if there is none.
func (t *Table) skipAbsent(index, end int64) int64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if page, ok := t.pages.next(index / PageEntries); ok {
		return min(max(index, page*PageEntries), end)
	}
	return end
}

// pagePool avoids allocating a buffer in each call.
var pagePool = sync.Pool{New: func() any { return new([pageBytes]byte) }}

// readSectors reads and verifies the sectors at file offset off.
func (t *Table) readSectors(b []byte, off int64) error {
	if err := readPadded(t.file, b, off); err != nil {
		return fmt.Errorf("leaf table at %d: %w", off, err)
	}
	if !validSectors(b, t.id, off) {
		return fmt.Errorf("%w: wrong checksum in the %d bytes at %d", ErrTable, len(b), off)
	}
	return nil
}

// sectorsOf returns the byte range of a page that covers its entries [from, to).
func sectorsOf(from, to int) (start, end int) {
	return from / SectorEntries * sectorBytes, ((to-1)/SectorEntries + 1) * sectorBytes
}

// Load fills entries with the entries of consecutive blocks, starting at block index.
func (t *Table) Load(entries []Entry, index int64) error {
	buf := pagePool.Get().(*[pageBytes]byte)
	defer pagePool.Put(buf)

	for len(entries) > 0 {
		page, from := index/PageEntries, int(index%PageEntries)
		n := min(len(entries), PageEntries-from)
		start, end := sectorsOf(from, from+n)
		if !t.hasPage(page) {
			clear(buf[start:end])
		} else if t.readSectors(buf[start:end], pageOffset(page)+int64(start)) != nil { // a concurrent store can cause this too
			t.storing.Lock()
			err := t.repairLocked(buf, page)
			t.storing.Unlock()
			if err != nil {
				return err
			}
		}

		for i := range n {
			entries[i] = t.absent.entry(binary.LittleEndian.Uint64(buf[slotOffset(from+i):]))
		}

		entries, index = entries[n:], index+int64(n)
	}

	return nil
}

// repairLocked reads an existing page into buf. It rebuilds the sectors that are damaged, and
// rewrites the whole page, because a part of an unreadable page cannot be written.
func (t *Table) repairLocked(buf *[pageBytes]byte, page int64) error {
	off := pageOffset(page)
	err := t.readSectors(buf[:], off)
	switch {
	case err == nil || t.rebuild == nil:
		return err
	case errors.Is(err, syscall.EIO):
		clear(buf[:])
	case !errors.Is(err, ErrTable):
		return err
	}

	t.takeFromPartnerLocked(buf[:], off)

	var leaves [SectorEntries]Leaf
	for i := range pageSectors {
		sector := buf[i*sectorBytes:][:sectorBytes]
		if validSectors(sector, t.id, off+int64(i*sectorBytes)) {
			continue
		}
		if failed := t.rebuild(leaves[:], page*PageEntries+int64(i*SectorEntries)); failed != nil {
			return fmt.Errorf("%v, and it cannot be rebuilt: %w", err, failed)
		}
		for j, l := range leaves {
			binary.LittleEndian.PutUint64(sector[j*EntryBytes:], storeOrBad(l))
		}
	}

	return t.writeLocked(buf[:], off)
}

// writeLocked sets the checksums of the sectors in b, and writes them at file offset off.
func (t *Table) writeLocked(b []byte, off int64) error {
	sealSectors(b, t.id, off)
	t.changed = true
	defer t.invalidate(off, len(b))
	if _, err := t.file.WriteAt(b, off); err != nil {
		return fmt.Errorf("leaf table at %d: %w", off, err)
	}
	return nil
}

// update changes entries in [from, to) of a page with one write, and creates the page if necessary.
// change gets a buffer with the layout of the page.
func (t *Table) update(page int64, from, to int, change func(buf []byte)) error {
	buf := pagePool.Get().(*[pageBytes]byte)
	defer pagePool.Put(buf)

	t.storing.Lock()
	defer t.storing.Unlock()

	exists := t.hasPage(page)
	start, end := sectorsOf(from, to)
	if !exists {
		start, end = 0, pageBytes
		clear(buf[:])
	} else if t.readSectors(buf[start:end], pageOffset(page)+int64(start)) != nil {
		if err := t.repairLocked(buf, page); err != nil {
			return err
		}
	}

	change(buf[:])
	if err := t.writeLocked(buf[start:end], pageOffset(page)+int64(start)); err != nil || exists {
		return err
	}

	t.tail = append(t.tail, page)
	t.mu.Lock()
	defer t.mu.Unlock()

	t.pages.add(page)
	return nil
}

// storeRun sets the stored values of the blocks in [index, end).
func (t *Table) storeRun(index, end int64, value func(block int64) uint64) error {
	for index < end {
		from := int(index % PageEntries)
		n := int(min(end-index, int64(PageEntries-from)))
		err := t.update(index/PageEntries, from, from+n, func(buf []byte) {
			for i := range n {
				binary.LittleEndian.PutUint64(buf[slotOffset(from+i):], value(index+int64(i)))
			}
		})
		if err != nil {
			return err
		}
		index += int64(n)
	}

	return nil
}

// Store sets the leaves of consecutive blocks, starting at block index.
func (t *Table) Store(leaves []Leaf, index int64) error {
	return t.storeRun(index, index+int64(len(leaves)), func(block int64) uint64 { return storeOrBad(leaves[block-index]) })
}

// StoreEach sets the leaves of the given blocks, which must be in ascending order, with one write
// per page of the file.
func (t *Table) StoreEach(blocks []int64, leaves []Leaf) error {
	for len(blocks) > 0 {
		page := blocks[0] / PageEntries
		n, _ := slices.BinarySearch(blocks, (page+1)*PageEntries)
		err := t.update(page, int(blocks[0]%PageEntries), int(blocks[n-1]%PageEntries)+1, func(buf []byte) {
			for i, block := range blocks[:n] {
				binary.LittleEndian.PutUint64(buf[slotOffset(int(block%PageEntries)):], storeOrBad(leaves[i]))
			}
		})
		if err != nil {
			return err
		}
		blocks, leaves = blocks[n:], leaves[n:]
	}

	return nil
}

// clearBlocksMin is the number of zeroed blocks from which StoreZero clears their entries instead
// of storing one per block. The leaves of those blocks become unknown, and the blocks are read when
// their leaves are needed. The value corresponds to 1 GiB of data and 2 MiB of entries.
const clearBlocksMin = 1 << 18

// StoreZero records that the caller has zeroed n blocks, starting at block index.
func (t *Table) StoreZero(index, n int64) error {
	end := index + n
	if t.absent != DefaultZero && n < clearBlocksMin {
		return t.storeRun(index, end, func(int64) uint64 { return storedZero })
	}
	for index = t.skipAbsent(index, end); index < end; index = t.skipAbsent(pageEnd(index), end) {
		if err := t.storeRun(index, min(pageEnd(index), end), func(int64) uint64 { return 0 }); err != nil {
			return err
		}
	}
	return nil
}

// pageEnd returns the first block of the page after the one that contains block.
func pageEnd(block int64) int64 { return (block/PageEntries + 1) * PageEntries }

// Scan calls fn for every block in [index, end) whose entry is set, in order, until fn returns
// false.
func (t *Table) Scan(index, end int64, fn func(index int64, e Entry) bool) error {
	_, err := t.walk(index, end, t.absent != DefaultBad, func(index int64, e Entry) bool { return e.set && !fn(index, e) })
	return err
}

// Find returns the first block in [index, end) whose entry satisfies fn, or end if there is none.
// If fn rejects the default entry, Find reads only the pages that exist.
func (t *Table) Find(index, end int64, fn func(e Entry) bool) (int64, error) {
	return t.walk(index, end, !fn(t.absent.entry(0)), func(_ int64, e Entry) bool { return fn(e) })
}

// walk returns the first block in [index, end) for which stop is true, or end. If sparse is true,
// it skips absent pages.
func (t *Table) walk(index, end int64, sparse bool, stop func(index int64, e Entry) bool) (int64, error) {
	var entries [PageEntries]Entry
	for ; ; index = pageEnd(index) {
		if sparse {
			index = t.skipAbsent(index, end)
		}
		if index >= end {
			return end, nil
		}

		part := entries[:min(pageEnd(index), end)-index]
		if err := t.Load(part, index); err != nil {
			return index, err
		}

		for i, e := range part {
			if stop(index+int64(i), e) {
				return index + int64(i), nil
			}
		}
	}
}

// Stamp is the first step of Sync: it adds the new pages to the index and writes the header. Unlike
// a failed sync, a failed Stamp loses nothing and can be repeated.
func (t *Table) Stamp() (Mark, error) {
	t.storing.Lock()
	defer t.storing.Unlock()

	if !t.changed {
		return t.stamped, nil
	}

	mark := Mark{ID: t.id, Generation: t.stamped.Generation + 1, Pages: t.tailAt + int64(len(t.tail))}
	if mark.Pages > t.Mark().Pages {
		if err := t.writeIndexLocked(); err != nil {
			return Mark{}, err
		}
	}

	if _, err := t.file.WriteAt(header{TableVersion, t.absent, mark}.encode(), 0); err != nil {
		return Mark{}, fmt.Errorf("header of the leaf table: %w", err)
	}

	t.stamped, t.changed = mark, false
	return mark, nil
}

// writeIndexLocked writes t.tail, and then shortens it to the items in the last, incomplete sector.
func (t *Table) writeIndexLocked() error {
	buf := pagePool.Get().(*[pageBytes]byte)
	defer pagePool.Put(buf)

	for at, items := t.tailAt, t.tail; len(items) > 0; {
		n := min(len(items), int(pageEnd(at)-at))
		_, end := sectorsOf(0, n)
		clear(buf[:end])
		for i, page := range items[:n] {
			binary.LittleEndian.PutUint64(buf[slotOffset(i):], uint64(page+1))
		}
		if err := t.writeLocked(buf[:end], indexOffset(at)); err != nil {
			return err
		}
		at, items = at+int64(n), items[n:]
	}

	whole := len(t.tail) - len(t.tail)%SectorEntries
	t.tailAt, t.tail = t.tailAt+int64(whole), slices.Clone(t.tail[whole:])
	return nil
}

// Sync writes all stored entries to stable storage. They survive a crash once the caller has
// durably stored the new Mark. Calls of Sync must not overlap.
func (t *Table) Sync() error {
	mark, err := t.Stamp()
	if err == nil {
		err = t.file.Datasync()
	}
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.synced = mark
	return nil
}
