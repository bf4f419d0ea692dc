package raftdisk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"

	"github.com/weirstor/weir/intercept/durable"
	disk "github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/raftstore/diskspace"
)

// Options configure a Store. Dir is required.
type Options struct {
	Dir          string       // directory of the log; created if necessary
	SegmentBytes int          // default 16 MiB
	Spare        bool         // reserve a segment's worth of space in the file Dir.spare
	Logger       hclog.Logger // default: discard
	Fault        func() error // for tests: called before each write of the stable store, which fails with its error

	// Tests replace these.
	fs    vfs.FS          // for the spare
	files types.VFS       // for segments
	disk  disk.FS         // for direct access to the segments and the marks
	meta  types.MetaStore // the table of segments, and the stable store
}

// WAL is the part of raft-wal that a Store uses. It is an interface so that importers do not
// compile raft-wal's generic types again.
type WAL interface {
	raft.LogStore
	raft.StableStore
	raft.MonotonicLogStore
	Close() error
}

// Store is Raft's log store and stable store. Its methods are safe for concurrent use to the extent
// that Raft requires.
type Store struct {
	WAL
	opt   Options
	spare *diskspace.Spare
	mark  *mark

	committed commitIndex
	votes     voteMarks

	written atomic.Int64 // upper bound on the write offset in the newest segment
	size    atomic.Int64 // size of the newest segment, which may have been created with another SegmentBytes
	begun   atomic.Bool  // Raft is running, so a write of the term waits for space
	left    chan struct{}
	leave   sync.Once
	ended   chan struct{}
	end     sync.Once
}

var (
	_ raft.LogStore          = (*Store)(nil)
	_ raft.StableStore       = (*Store)(nil)
	_ raft.MonotonicLogStore = (*Store)(nil)
)

// Upper bounds on the overhead of each entry's frame and of a segment's index.
const (
	entryBytes = 128
	indexBytes = 2 << 20
)

// currentTerm is the key of the term, which Raft must be able to write.
const currentTerm = "CurrentTerm"

// Open opens the store. It returns ErrDamaged if a file is corrupt or stored entries are missing.
func Open(opt Options) (*Store, error) {
	if opt.SegmentBytes <= 0 {
		opt.SegmentBytes = 16 << 20
	}
	if opt.Logger == nil {
		opt.Logger = hclog.NewNullLogger()
	}
	if opt.fs == nil {
		opt.fs = vfs.Default
	}
	if opt.files == nil {
		opt.files = walfs.New()
	}
	if opt.disk == nil {
		opt.disk = disk.OS{}
	}

	if opt.meta == nil {
		if err := checkTable(opt.Dir); err != nil {
			return nil, err
		}
		opt.meta = &metadb.BoltMetaDB{}
	}

	if err := opt.disk.MkdirAll(opt.Dir); err != nil {
		return nil, err
	}
	if err := durable.Reread(opt.disk, opt.Dir, inPlace); err != nil {
		return nil, fmt.Errorf("raft log: %w", err)
	}

	s := &Store{opt: opt, left: make(chan struct{}), ended: make(chan struct{})}
	s.size.Store(int64(opt.SegmentBytes))
	s.written.Store(int64(opt.SegmentBytes)) // the offset is unknown until the first write, so assume a full segment

	bytes := int64(0)
	if opt.Spare {
		bytes = int64(opt.SegmentBytes) + int64(opt.SegmentBytes)/8 // the table of segments grows too
	}

	var err error
	if s.spare, err = diskspace.NewSpare(opt.fs, opt.Dir+".spare", bytes); err != nil {
		return nil, fmt.Errorf("raft log: %w", err)
	}
	if err := s.openWAL(); err != nil {
		return nil, err
	}
	if err := s.openMark(); err != nil {
		return nil, errors.Join(err, s.WAL.Close())
	}
	if err := s.openCommitIndex(); err != nil {
		return nil, errors.Join(fmt.Errorf("raft log: %w", err), s.WAL.Close(), s.mark.close())
	}
	if err := s.openVoteMarks(); err != nil {
		return nil, errors.Join(fmt.Errorf("raft log: %w", err), s.WAL.Close(), s.mark.close(), s.committed.close())
	}
	return s, nil
}

// inPlace reports whether a name is that of a segment, or of the table of segments.
func inPlace(name string) bool { return strings.HasSuffix(name, ".wal") || name == metadb.FileName }

// Close closes the store.
func (s *Store) Close() error {
	return errors.Join(s.WAL.Close(), s.mark.close(), s.committed.close(), s.votes.close())
}

// EnableWaits signals that Raft is running. From then on, a write of the term waits for free space
// instead of failing.
func (s *Store) EnableWaits() { s.begun.Store(true) }

// AbortWaits terminates any Raft goroutine that is waiting, or later would wait, for space to write
// a term. It is called when Raft is being shut down. Raft must not act in a term that it could
// forget.
func (s *Store) AbortWaits() { s.leave.Do(func() { close(s.left) }) }

// WaitAborted returns a channel that is closed when AbortWaits has terminated a Raft goroutine.
// Requests in Raft's queues may then never be answered.
func (s *Store) WaitAborted() <-chan struct{} { return s.ended }

// Full returns diskspace.ErrFull while there is not enough space for the log's next segment.
func (s *Store) Full() error { return s.spare.Hold() }

// StoreLog implements raft.LogStore.
func (s *Store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. If it returns diskspace.ErrFull, nothing was written.
func (s *Store) StoreLogs(logs []*raft.Log) error {
	n, stored := int64(0), make([]*raft.Log, len(logs))
	for i, l := range logs {
		n += int64(len(l.Data)+len(l.Extensions)) + entryBytes
		stored[i] = withChecksum(l)
	}

	if err := s.admit(n); err != nil {
		return fmt.Errorf("raft log: %d entries are refused: %w", len(logs), err)
	}
	if err := s.WAL.StoreLogs(stored); err != nil || len(logs) == 0 {
		return err
	}

	_ = s.mark.set(logs[len(logs)-1].Index, false) // the entries are stored; a lagging mark only detects less
	return nil
}

// admit returns an error if writing n bytes may need a new segment and there is no space for one.
func (s *Store) admit(n int64) error {
	size := s.size.Load()
	end := s.written.Load() + n
	if end+min(indexBytes, size/8) <= size {
		return nil
	}
	if err := s.spare.Hold(); err != nil {
		return err
	}

	beyond := end + indexBytes - size // bytes beyond the segment's preallocated space
	u, err := s.opt.fs.GetDiskUsage(filepath.Dir(s.opt.Dir))
	if n > size/2 && err == nil && u.TotalBytes > 0 && int64(min(u.AvailBytes, 1<<62)) < beyond {
		return fmt.Errorf("%w: %d bytes are free, %d are needed", diskspace.ErrFull, u.AvailBytes, beyond)
	}
	return nil
}

// DeleteRange implements raft.LogStore. Truncating the end of the log needs space for a new
// segment.
func (s *Store) DeleteRange(from, to uint64) error {
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}

	if from > first {
		if err := s.spare.Hold(); err != nil {
			return fmt.Errorf("raft log: cannot remove the entries from %d on: %w", from, err)
		}
	}

	if err := s.lowerMark(from, to); err != nil {
		return fmt.Errorf("raft log: cannot remove the entries from %d on: %w", from, err)
	}
	return s.WAL.DeleteRange(from, to)
}

// SetUint64 implements raft.StableStore. If the disk is full, a write of the term is retried until
// there is space, because Raft cannot continue without it. The other nodes elect a leader in the
// meantime.
func (s *Store) SetUint64(key []byte, v uint64) error {
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()

	for told := false; ; {
		err := s.WAL.SetUint64(key, v)
		if err == nil && string(key) == currentTerm {
			_ = s.votes.term.set(v, false) // a lagging mark only detects less
		}
		if !diskspace.IsFull(err) || string(key) != currentTerm || !s.begun.Load() {
			return err
		}

		if !told {
			s.opt.Logger.Error("the disk is full; this node takes no part in elections until it has space", "term", v, "err", err)
			told = true
		}

		select {
		case <-tick.C:
		case <-s.left:
			s.end.Do(func() { close(s.ended) })
			runtime.Goexit() // only Raft's own goroutine sets the term, and it must not continue as if that were durable
		}
	}
}

// retryWithSpare runs op. If the disk is full, it releases the spare and runs op again.
func (s *Store) retryWithSpare(op func() error) error {
	err := op()
	if diskspace.IsFull(err) && s.spare.Release() {
		s.opt.Logger.Error("the disk is full; Raft's log continues in its reserved space", "err", err)
		err = op()
	}
	return err
}

// files wraps raft-wal's access to its segment files, to handle a full disk.
type files struct{ s *Store }

var _ types.VFS = files{}

// ListDir implements types.VFS.
func (f files) ListDir(dir string) ([]string, error) { return f.s.opt.files.ListDir(dir) }

// Create implements types.VFS. It removes a file whose space could not be allocated, because the
// name will be used again.
func (f files) Create(dir, name string, size uint64) (types.WritableFile, error) {
	var w types.WritableFile
	err := f.s.retryWithSpare(func() (err error) {
		if w, err = f.s.opt.files.Create(dir, name, size); err != nil && !os.IsExist(err) {
			_ = f.s.opt.disk.Remove(filepath.Join(dir, name)) // a leftover takes no space and is recreated
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	f.s.size.Store(int64(size))
	f.s.written.Store(0)
	return &file{w, f.s}, nil
}

// Delete implements types.VFS.
func (f files) Delete(dir, name string) error { return f.s.opt.files.Delete(dir, name) }

// OpenReader implements types.VFS.
func (f files) OpenReader(dir, name string) (types.ReadableFile, error) {
	return f.s.opt.files.OpenReader(dir, name)
}

// OpenWriter implements types.VFS.
func (f files) OpenWriter(dir, name string) (types.WritableFile, error) {
	w, err := f.s.opt.files.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	if size, err := f.s.sizeOf(filepath.Join(dir, name)); err == nil {
		f.s.size.Store(size)
		f.s.written.Store(size)
	}
	return &file{w, f.s}, nil
}

func (s *Store) sizeOf(name string) (int64, error) {
	f, err := s.opt.disk.Open(name)
	if err != nil {
		return 0, err
	}
	size, err := f.Size()
	return size, errors.Join(err, f.Close())
}

// file is a segment file that reports its write offset to the Store.
type file struct {
	types.WritableFile
	s *Store
}

// WriteAt implements io.WriterAt.
func (f *file) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.WritableFile.WriteAt(p, off)
	f.s.written.Store(off + int64(len(p)))
	return n, err
}

// table is the table of segments, and the stable store.
type table struct {
	types.MetaStore
	s *Store
}

var _ types.MetaStore = (*table)(nil)

// CommitState implements types.MetaStore.
func (t *table) CommitState(p types.PersistentState) error {
	return t.s.retryWithSpare(func() error { return t.MetaStore.CommitState(p) })
}

// SetStable implements types.MetaStore.
func (t *table) SetStable(key, value []byte) error {
	return t.s.retryWithSpare(func() error {
		if fault := t.s.opt.Fault; fault != nil {
			if err := fault(); err != nil {
				return err
			}
		}
		return t.MetaStore.SetStable(key, value)
	})
}
