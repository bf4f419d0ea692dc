package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/durable"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// Options configure a Store. The fields have the meaning that they have in replica.Options.
type Options struct {
	Dir          string
	FS           vfs.FS
	Keys         *keys.Ring
	Logger       *slog.Logger
	Nice         int
	ReserveBytes int64
	HasBucket    bool // store packs are uploaded to a bucket

	FrameCacheBytes int64
	IndexCacheBytes int64
	MemTableBytes   int64
}

// Store are the snapshot index and the store packs of a node, and read blocks by way of both. The Set owns them; every other part
// stands on them, and they know none of those. Index and store have locks of their own.
type Store struct {
	Opt   Options
	Ctx   context.Context // ends with Set.Close
	Index *index.DB
	Packs *storepack.Store

	Written   atomic.Int64 // bytes of frames of new points, since Open
	Rewritten atomic.Int64 // bytes of frames that were written again, since Open
	used      sync.Once    // noteIndexUsed
}

// New returns a Store that is not open yet, so that the reader of the bucket, which Open needs, can be built on it.
func New(ctx context.Context, opt Options) *Store {
	return &Store{Opt: opt, Ctx: ctx}
}

// Path returns a path below the directory of the store.
func (s *Store) Path(elem ...string) string {
	return s.Opt.FS.PathJoin(append([]string{s.Opt.Dir}, elem...)...)
}

// Open opens both; remote reads objects of the bucket, nil if there is none.
func (s *Store) Open(remote storepack.Remote) error {
	if err := durable.MkdirAll(s.Opt.FS, s.Path("disks")); err != nil {
		return err
	}
	if err := errors.Join(s.removeLocators(), replaceIndex(s.Opt.FS, s.Opt.Dir)); err != nil {
		return err
	}
	var err error
	s.Packs, err = storepack.Open(s.Path("store"), storepack.Options{
		FS: s.Opt.FS, CacheBytes: s.Opt.FrameCacheBytes, Keys: s.Opt.Keys, ReserveBytes: s.Opt.ReserveBytes, Logger: s.Opt.Logger,
		Remote: remote})
	if err != nil {
		return err
	}
	s.Index, err = index.Open(s.Path("index"), index.Options{
		FS: s.Opt.FS, CacheBytes: s.Opt.IndexCacheBytes, MemTableBytes: s.Opt.MemTableBytes,
		SpareBytes: spareOf(s.Opt.ReserveBytes), Logger: s.Opt.Logger})
	if err != nil {
		if !errors.Is(err, storepack.ErrFull) {
			err = fmt.Errorf("%w; weir provider index rebuild makes a damaged one anew", err)
		}
		return errors.Join(err, s.Packs.Close())
	}
	return nil
}

// spareOf is what the index keeps back of a disk of which new points leave so much free.
func spareOf(reserveBytes int64) int64 { return min(reserveBytes/8, 16<<20) }

func (s *Store) Close() error { return errors.Join(s.Index.Close(), s.Packs.Close()) }

// checkStore refuses an index that was lost while the store packs, from which it can be made again, are there.
func (s *Store) checkStore(groups int, usage map[uint32]index.Usage) error {
	count, bytes := s.Packs.Usage()
	if groups > 0 || len(usage) > 0 || count <= lostIndexPacks {
		return nil
	}
	return fmt.Errorf("%w: it is empty beside %d store packs of %d bytes; weir provider index rebuild makes it anew", index.ErrDamaged, count, bytes)
}

// lostIndexPacks is how many packs may lie beside an empty index: what the first, unfinished points of a new node leave.
const lostIndexPacks = 16

// CheckAgainstPacks refuses an index, of so many groups, that does not fit the store packs, and has those deleted that nothing refers to.
func (s *Store) CheckAgainstPacks(groups int) error {
	usage := s.Index.Packs.All()
	for no := range usage {
		if !storepack.IsShared(no) {
			s.Packs.Skip(no)
		}
	}
	if err := errors.Join(s.checkStore(groups, usage), s.checkUnknown(usage)); err != nil {
		return err
	}
	for no := range s.Packs.Packs() {
		if usage[no].Live == 0 && !s.Index.Packs.OnlyNotes(no) { // those are as many as the points are: see deleter.run
			s.Index.Packs.PutDead(no)
		}
	}
	return nil
}

// LowerPriority gives the goroutine a thread with the niceness of the options. The thread ends with the goroutine, so
// nobody inherits it.
func (s *Store) LowerPriority() {
	if s.Opt.Nice <= 0 {
		return
	}
	runtime.LockOSThread()
	if err := unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), s.Opt.Nice); err != nil {
		s.Opt.Logger.Warn("replica: lower the priority of a worker", "err", err)
	}
}

// LocatorPrefix has the book of a group while that is taken in from a peer.
const LocatorPrefix = "book."

// removeLocators removes what a process that was killed has left.
func (s *Store) removeLocators() error {
	names, err := s.Opt.FS.List(s.Opt.Dir)
	for _, name := range names {
		if len(name) > len(LocatorPrefix) && name[:len(LocatorPrefix)] == LocatorPrefix {
			err = errors.Join(err, s.Opt.FS.RemoveAll(s.Path(name)))
		}
	}
	return err
}
