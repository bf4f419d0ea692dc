package raftdisk

import (
	"path/filepath"
	"sync/atomic"
)

// commitIndex persists the highest index known to be committed. Raft forgets that index when the
// process exits, and would then truncate committed entries for a leader that lacks them. The file
// may lag but is never ahead. Losing it only weakens the detection of such a leader.
type commitIndex struct {
	*mark
	index atomic.Uint64
	saved atomic.Uint64 // the index that is on stable storage
}

func (s *Store) openCommitIndex() error {
	path := s.opt.Dir + ".agreed"
	m, index, err := openMark(s.opt.disk, path)
	if err != nil {
		return err
	}
	s.committed.mark = m
	s.committed.index.Store(index)
	s.committed.saved.Store(index)
	return s.opt.disk.SyncDir(filepath.Dir(path))
}

// Committed returns an index up to which the log is known to be committed.
func (s *Store) Committed() uint64 { return s.committed.index.Load() }

// SetCommitted records that the entries up to index are committed. Only one goroutine may call it.
func (s *Store) SetCommitted(index uint64) {
	if index > s.committed.index.Load() && s.committed.set(index, false) == nil {
		s.committed.index.Store(index)
	}
}

// SaveCommitted makes the index recorded by SetCommitted durable.
func (s *Store) SaveCommitted() error {
	index := s.committed.index.Load()
	if index == s.committed.saved.Load() {
		return nil
	}
	err := s.committed.f.Datasync()
	if err == nil {
		s.committed.saved.Store(index)
	}
	return err
}
