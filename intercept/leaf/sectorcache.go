package leaf

import (
	"encoding/binary"
	"sync"
	"sync/atomic"
)

// cachedSectors is the size of sectorCache. The sectors take 4 MiB, and have the leaves of about 2
// GiB.
const cachedSectors = 8192

// sectorCache is a direct-mapped cache of verified sectors. All tables share it, so that its memory
// does not grow with their number.
var sectorCache [cachedSectors]cacheSlot

// tablesOpened numbers the tables for sectorCache. The ID of a table is not enough, because a copy
// of its file has the same one.
var tablesOpened atomic.Uint64

// sectorKey identifies a sector of an open table. The zero value identifies none.
type sectorKey struct {
	table uint64 // Table.serial
	off   int64  // in the file
}

// slot gives consecutive sectors of a table consecutive slots.
func (k sectorKey) slot() *cacheSlot {
	return &sectorCache[(k.table*0x9e3779b97f4a7c15>>32+uint64(k.off/sectorBytes))%cachedSectors]
}

// cacheSlot holds one sector. Its lock is never held during I/O, so a slow disk cannot delay the
// readers of another table.
type cacheSlot struct {
	mu     sync.Mutex
	key    sectorKey
	writes uint64 // number of writes to the sectors that map to this slot
	sector [sectorBytes]byte
}

// get copies the sector to b if the slot has it. Otherwise, the caller reads the sector and passes
// writes to put.
func (s *cacheSlot) get(key sectorKey, b []byte) (writes uint64, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.key != key {
		return s.writes, false
	}
	copy(b, s.sector[:])
	return s.writes, true
}

// put stores a sector, unless a write since the call of get may have outdated it.
func (s *cacheSlot) put(key sectorKey, b []byte, writes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writes == writes {
		s.key = key
		copy(s.sector[:], b)
	}
}

// invalidate must be called after each write of n bytes at file offset off, even if the write has
// failed.
func (t *Table) invalidate(off int64, n int) {
	for end := off + int64(n); off < end; off += sectorBytes {
		key := sectorKey{t.serial, off}
		s := key.slot()
		s.mu.Lock()
		s.writes++
		if s.key == key {
			s.key = sectorKey{}
		}
		s.mu.Unlock()
	}
}

// LoadCached is like Load, but a short run may come from memory. The entries are current, and their
// checksum was verified when they were read. A caller that has to notice damage in the file must
// use Load.
func (t *Table) LoadCached(entries []Entry, index int64) error {
	if len(entries) > SectorEntries { // a long run needs few reads, and would displace the sectors of short ones
		return t.Load(entries, index)
	}

	buf := pagePool.Get().(*[pageBytes]byte)
	defer pagePool.Put(buf)

	sector := buf[:sectorBytes]
	for len(entries) > 0 {
		from := int(index % SectorEntries)
		n := min(len(entries), SectorEntries-from)
		if !t.hasPage(index / PageEntries) {
			clear(sector)
		} else if t.readCached(sector, EntryOffset(index-int64(from))) != nil {
			return t.Load(entries, index) // repairs the sector, or reports the error
		}
		for i := range n {
			entries[i] = t.absent.entry(binary.LittleEndian.Uint64(sector[slotOffset(from+i):]))
		}
		entries, index = entries[n:], index+int64(n)
	}

	return nil
}

// readCached is like readSectors for one sector, but uses sectorCache.
func (t *Table) readCached(sector []byte, off int64) error {
	key := sectorKey{t.serial, off}
	writes, found := key.slot().get(key, sector)
	if found {
		return nil
	}
	if err := t.readSectors(sector, off); err != nil {
		return err
	}
	key.slot().put(key, sector, writes)
	return nil
}
