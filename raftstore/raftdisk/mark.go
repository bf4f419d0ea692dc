package raftdisk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/crc32c"
)

// markBytes is the length of a mark: the index, little endian, and a CRC-32C of it.
const markBytes = 12

// mark is a file that remembers up to which index entries have been stored. Raft-wal takes whatever does not check for the end of its
// log, as a write that was cut off leaves it; a log that ends before its mark has lost entries that were acknowledged.
//
// Invariant: what the file holds, also after a power loss, is at most the index of the last entry on stable storage. So it is raised
// after the entries are synced, and need not be synced itself; it is lowered, and synced, before entries are taken off the end.
type mark struct {
	mu sync.Mutex
	f  vfs.File
}

// openMark opens the mark at path, or makes it, and returns the index that the disk holds. 0: none, or the file does not check.
func openMark(fsys vfs.FS, path string) (m *mark, index uint64, err error) {
	f, err := fsys.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = fsys.Create(path)
	}
	if err != nil {
		return nil, 0, err
	}
	if err := durable.RereadFile(f); err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	var b [markBytes]byte
	if n, _ := f.ReadAt(b[:], 0); n == markBytes && crc32c.Sum(b[:8]) == binary.LittleEndian.Uint32(b[8:]) {
		index = binary.LittleEndian.Uint64(b[:])
	}
	return &mark{f: f}, index, nil
}

// set writes the index; durable says that it is on stable storage on return.
func (m *mark) set(index uint64, durable bool) error {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, markBytes), index)
	b = binary.LittleEndian.AppendUint32(b, crc32c.Sum(b))
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, err := m.f.WriteAt(b, 0); err != nil || !durable {
		return err
	}
	return m.f.Datasync()
}

func (m *mark) close() error { return errors.Join(m.f.Datasync(), m.f.Close()) }

// openMark holds the log against its mark. ErrDamaged: entries are gone that had been stored.
func (s *Store) openMark() error {
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	path := s.opt.Dir + ".stored"
	m, stored, err := openMark(s.opt.disk, path)
	if err != nil {
		return err
	}
	if stored > last {
		return errors.Join(fmt.Errorf("%w: it ends with entry %d, and entries up to %d had been stored; "+adviceMember+
			"a node that stands alone goes on without them once %s is removed, and its gateway says whether a point is missing",
			ErrDamaged, last, stored, path), m.f.Close())
	}
	s.mark = m
	if stored == last && last > 0 {
		return nil
	}
	return errors.Join(m.set(last, true), s.opt.disk.SyncDir(filepath.Dir(path)))
}

// lowerMark prepares for the removal of entries from to to. Those taken off the end are not missed then.
func (s *Store) lowerMark(from, to uint64) error {
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.LastIndex()
	if err != nil || to < last || from > last {
		return err
	}
	left := uint64(0)
	if from > first {
		left = from - 1
	}
	return s.mark.set(left, true)
}
