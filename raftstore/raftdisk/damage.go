package raftdisk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/diskspace"
)

// damaged returns an ErrDamaged that names the file and tells the operator what to do.
func damaged(path string, cause error) error {
	return fmt.Errorf("%w: %s: %w; %s", ErrDamaged, path, cause, Advice)
}

var errPanic = errors.New("the content is invalid")

// guarded calls f, and turns a panic into errPanic. The database of the segment table has no
// checksums, and panics or reads beyond its mapping when a page is corrupt.
func guarded(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", errPanic, r)
		}
	}()
	return f()
}

// checkTable refuses a segment table that is missing although there are segments, or whose list of
// free pages is damaged. It also refuses one that is still locked by an attempt that panicked,
// because opening it would wait for ever.
func checkTable(dir string) error {
	path := filepath.Join(dir, metadb.FileName)
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		entries, _ := os.ReadDir(dir) // a new log has no directory
		if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return inPlace(e.Name()) }) {
			return damaged(path, errors.New("the file is missing"))
		}
		return nil
	}

	if err != nil {
		return fmt.Errorf("raft log: %w", err)
	}
	defer f.Close()

	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return fmt.Errorf("raft log: %s is still open: %w", path, err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_UN); err != nil { // a child process that is being started may share the descriptor
		return err
	}
	if err := guarded(func() error { return checkFreelist(path) }); err != nil {
		return damaged(path, err)
	}
	return nil
}

// openWAL opens the segments and their table.
func (s *Store) openWAL() error {
	opt := s.opt
	err := guarded(func() (err error) {
		s.WAL, err = wal.Open(opt.Dir, wal.WithSegmentSize(opt.SegmentBytes), wal.WithLogger(opt.Logger),
			wal.WithSegmentFiler(segment.NewFiler(opt.Dir, files{s})), wal.WithMetaStore(&table{opt.meta, s}))
		return err
	})
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errPanic): // the database may hold its own locks, so it cannot be closed
		return damaged(filepath.Join(opt.Dir, metadb.FileName), err)
	case durable.MeansDamage(err) && !diskspace.IsFull(err):
		err = damaged(opt.Dir, err)
	default:
		err = fmt.Errorf("raft log: %w", err)
	}

	return errors.Join(err, opt.meta.Close()) // raft-wal leaves it open and locked
}

// Check reads the whole log, the term and the vote, because Raft panics at an entry that it cannot
// read. It drops damaged entries up to the index covered, which a snapshot makes unnecessary, and
// returns ErrDamaged for any other damage.
func (s *Store) Check(covered uint64) error {
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}

	last, err := s.LastIndex()
	if err != nil {
		return err
	}

	var drop, newestTerm uint64
	for i := max(first, 1); i <= last; i++ {
		var l raft.Log
		switch err := guarded(func() error { return s.GetLog(i, &l) }); {
		case err == nil:
			newestTerm = l.Term
		case !durable.MeansDamage(err):
			return fmt.Errorf("raft log: entry %d: %w", i, err)
		case i <= covered:
			drop = i
		case errors.Is(err, ErrDamaged):
			return err
		default:
			return damaged(s.opt.Dir, fmt.Errorf("entry %d: %w", i, err))
		}
	}

	err = guarded(func() error { return s.checkVotes(newestTerm) })
	if err != nil {
		return damaged(filepath.Join(s.opt.Dir, metadb.FileName), err)
	}
	if drop == 0 {
		return nil
	}

	s.opt.Logger.Warn("dropping damaged entries that a snapshot covers", "dir", s.opt.Dir, "last", drop)
	return s.DeleteRange(first, drop)
}
