package store

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/durable"
)

// indexUsed is an empty file beside the index: points were taken in here. An index that knows of none then was lost.
const indexUsed = "index.used"

// MarkIndexUsed leaves the file, once.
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

// CheckIndex refuses an index that was lost: a node that went on with an empty one would delete what the lost one had found.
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
