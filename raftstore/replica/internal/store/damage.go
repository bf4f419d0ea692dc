package store

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/target/shell"
)

// damageMark names an empty file in the index's directory, which makes the next start rebuild the
// index.
const damageMark = "DAMAGED"

// IsIndexDamage reports whether err means that a file of the index is corrupt.
func IsIndexDamage(err error) bool {
	return errors.Is(err, index.ErrDamaged) || pebble.IsCorruptionError(err)
}

// indexDamage returns an index.ErrDamaged that names the directory and tells the operator what to
// do.
func (s *Store) indexDamage(cause error) error {
	return fmt.Errorf("%w: %s: %w; the store packs still hold the recovery points; %s", index.ErrDamaged, s.Path("index"), cause,
		shell.Step("to restore the index from them, run", "weir provider index rebuild"))
}

// NoteDamage records the damage that err reports, if any. Damaged content makes a scrub run soon,
// and a damaged index is rebuilt at the next start.
func (s *Store) NoteDamage(err error) {
	if IsDamage(err) {
		s.damaged.Store(true)
	}
	if !IsIndexDamage(err) || !s.indexErr.CompareAndSwap(nil, new(s.indexDamage(err))) {
		return
	}

	f, err := s.Opt.FS.Create(s.Path("index", damageMark), durable.Category)
	if err == nil {
		err = f.Close()
	}
	if err == nil {
		err = durable.SyncDir(s.Opt.FS, s.Path("index"))
	}
	if err != nil {
		s.Opt.Logger.Warn("replica: cannot mark the index as damaged", "err", err)
	}
}

// TakeDamage reports whether damaged content was noted since the previous call.
func (s *Store) TakeDamage() bool { return s.damaged.Swap(false) }

// IndexErr returns the damage of the index that was noted, now or before a restart, or nil.
func (s *Store) IndexErr() error {
	if err := s.indexErr.Load(); err != nil {
		return *err
	}
	return nil
}
