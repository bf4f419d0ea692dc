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

// mark is a file that records the index up to which entries have been stored. Raft-wal treats any
// invalid data as a torn write at the end of its log. If the log ends before the mark, however, it
// has lost acknowledged entries.
//
// Invariant: even after power loss, the index in the file is at most that of the last entry on
// stable storage. The mark is therefore raised after the entries are synced, and needs no sync of
// its own. It is lowered and synced before entries are truncated from the end.
type mark struct {
	mu sync.Mutex
	f  vfs.File
}

// openMark opens or creates the mark at path, and returns the index stored on the disk. The index
// is 0 if the file is new or invalid.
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

// set writes the index. If durable is set, it also syncs the file.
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

// openMark checks the log against its mark. It returns ErrDamaged if stored entries are missing.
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
		return errors.Join(damaged(s.opt.Dir, fmt.Errorf("it ends with entry %d, but %s says that entries up to %d had been stored", last, path, stored)), m.f.Close())
	}

	s.mark = m
	if stored == last && last > 0 {
		return nil
	}
	if err := m.set(last, true); err != nil {
		return err
	}
	return s.opt.disk.SyncDir(filepath.Dir(path))
}

// lowerMark prepares for the deletion of the entries in [from, to], so that entries truncated from
// the end are not later reported as lost.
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
