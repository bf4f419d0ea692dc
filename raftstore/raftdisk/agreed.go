package raftdisk

import (
	"path/filepath"
	"sync/atomic"
)

// agreed persists the highest index known to be committed. Raft forgets that index when the process exits, and would
// then truncate committed entries for a leader that lacks them. The file may lag but is never ahead. Losing it only
// weakens the detection of such a leader.
type agreed struct {
	*mark
	index atomic.Uint64
	saved atomic.Uint64 // the index that is on stable storage
}

func (s *Store) openAgreed() error {
	path := s.opt.Dir + ".agreed"
	m, index, err := openMark(s.opt.disk, path)
	if err != nil {
		return err
	}
	s.agreed.mark = m
	s.agreed.index.Store(index)
	s.agreed.saved.Store(index)
	return s.opt.disk.SyncDir(filepath.Dir(path))
}

// Agreed returns an index up to which the log is known to be committed.
func (s *Store) Agreed() uint64 { return s.agreed.index.Load() }

// Agree records that the entries up to index are committed. Only one goroutine may call it.
func (s *Store) Agree(index uint64) {
	if index > s.agreed.index.Load() && s.agreed.set(index, false) == nil {
		s.agreed.index.Store(index)
	}
}

// SaveAgreed makes the index recorded by Agree durable.
func (s *Store) SaveAgreed() error {
	index := s.agreed.index.Load()
	if index == s.agreed.saved.Load() {
		return nil
	}
	err := s.agreed.f.Datasync()
	if err == nil {
		s.agreed.saved.Store(index)
	}
	return err
}
