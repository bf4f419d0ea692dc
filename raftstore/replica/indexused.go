package replica

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/index"
)

// indexUsed is an empty file beside the index: points were taken in here. An index that knows of none then was lost.
const indexUsed = "index.used"

// noteIndexUsed leaves the file, once.
func (s *stores) noteIndexUsed() {
	s.used.Do(func() {
		if _, err := s.opt.FS.Stat(s.path(indexUsed)); err == nil {
			return
		}
		f, err := s.opt.FS.Create(s.path(indexUsed), durable.Category)
		if err == nil {
			err = errors.Join(f.Sync(), f.Close(), durable.SyncDir(s.opt.FS, s.opt.Dir))
		}
		if err != nil {
			s.opt.Logger.Warn("replica: that the index is in use is not noted", "err", err)
		}
	})
}

// checkIndex refuses an index that was lost: a node that went on with an empty one would delete what the lost one had found.
func (s *stores) checkIndex() error {
	if !s.index.Volumes.Fresh() {
		s.noteIndexUsed()
		return nil
	}
	if _, err := s.opt.FS.Stat(s.path(indexUsed)); err != nil {
		return ignoreAbsent(err)
	}
	return fmt.Errorf("%w: it is gone; weir provider index rebuild makes it anew", index.ErrDamaged)
}
