package store

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/durable"
)

// indexUsed names an empty file next to the index, which records that points have been ingested. If the file exists and the index
// is new, the index was lost.
const indexUsed = "index.used"

// MarkIndexUsed creates the indexUsed file. Only the first call has an effect.
func (s *Store) MarkIndexUsed() {
	s.used.Do(func() {
		if _, err := s.Opt.FS.Stat(s.Path(indexUsed)); err == nil {
			return
		}
		f, err := s.Opt.FS.Create(s.Path(indexUsed), durable.Category)
		if err == nil {
			err = errors.Join(f.Sync(), f.Close(), durable.SyncDir(s.Opt.FS, s.Opt.Dir))
		}
		if err != nil {
			s.Opt.Logger.Warn("replica: that the index is in use is not noted", "err", err)
		}
	})
}

// CheckIndex returns an error if the index was lost. A node that continued with an empty index would delete its store packs.
func (s *Store) CheckIndex() error {
	if !s.Index.Volumes.Fresh() {
		s.MarkIndexUsed()
		return nil
	}
	if _, err := s.Opt.FS.Stat(s.Path(indexUsed)); err != nil {
		return ignoreAbsent(err)
	}
	return fmt.Errorf("%w: it is gone; weir provider index rebuild makes it anew", index.ErrDamaged)
}
