package raftdisk

import (
	"errors"
	"path/filepath"
	"testing"
)

// A node that has lost its term or its vote could vote twice. Changes that only make it refuse more
// are accepted, because an older release makes them without updating the marks.
func TestLostVote(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*Store) error
		damaged bool
	}{
		"unchanged":       {func(*Store) error { return nil }, false},
		"later term":      {func(s *Store) error { return s.WAL.SetUint64([]byte(currentTerm), 8) }, false},
		"earlier term":    {func(s *Store) error { return s.WAL.SetUint64([]byte(currentTerm), 6) }, true},
		"other vote term": {func(s *Store) error { return s.WAL.SetUint64([]byte(voteTerm), 15) }, true},
		"no candidate":    {func(s *Store) error { return s.WAL.Set([]byte(voteCandidate), nil) }, true},
	} {
		opt := Options{Dir: filepath.Join(t.TempDir(), "log"), SegmentBytes: 64 << 10}
		s, err := Open(opt)
		if err == nil {
			err = errors.Join(s.SetUint64([]byte(currentTerm), 7), s.SetUint64([]byte(voteTerm), 7), s.Set([]byte(voteCandidate), []byte("n2")), c.change(s), s.Close())
		}
		if err == nil {
			s, err = Open(opt)
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(s.Check(0), s.Close()); errors.Is(err, ErrDamaged) != c.damaged || err != nil && !c.damaged {
			t.Errorf("%s: %v", name, err)
		}
	}
}
