package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// Options configure a Store. The fields have the meaning that they have in replica.Options.
type Options struct {
	Dir          string
	FS           vfs.FS
	Keys         *keys.Ring
	LeafKeys     *storepack.LeafKeys // shared with the wire packs; nil if the node is stopped
	Logger       *slog.Logger
	Nice         int
	ReserveBytes int64
	HasBucket    bool // store packs are uploaded to a bucket
	Peer         Peer
	Locked       func(ident.GroupID) bool
	HasLock      func(ident.GroupID) bool
	Domain       func(ident.GroupID) string

	FrameCacheBytes int64
	IndexCacheBytes int64
	MemTableBytes   int64
}

// Store is the snapshot index and the store packs of a node. The other packages use both directly,
// and each does its own locking. The exported fields must not be assigned after Open.
type Store struct {
	Opt          Options
	Ctx          context.Context // ends when the replica is closed
	Index        *index.DB
	PackStore    *storepack.Store
	Poisoned     Poisoned // usable after its Load
	Standbys     Standbys
	DamagedPacks DamagedPacks // usable after its Load
	LostNotes    LostNotes

	readers keptReaders
	closeMu sync.RWMutex // read-locked by WhileOpen
	closed  bool

	referencesMu sync.Mutex // keeps the reference files and their recorded lengths consistent

	Written     atomic.Int64          // bytes of frames written for new points since Open
	Rewritten   atomic.Int64          // bytes of frames written by compaction since Open
	Searched    atomic.Int64          // entries that SearchEntries has read
	indexedKeys sync.Map              // the set of leaf keys that AddLeafKey has recorded
	used        sync.Once             // for MarkIndexUsed
	damaged     atomic.Bool           // see NoteDamage
	indexErr    atomic.Pointer[error] // see IndexErr

	transferred atomic.Pointer[time.Time] // see NoteTransfer
}

// New returns a Store that is not open yet, so that the reader of the bucket, which Open needs, can
// be built on it.
func New(ctx context.Context, opt Options) *Store {
	if opt.LeafKeys == nil {
		opt.LeafKeys = new(storepack.LeafKeys)
	}

	s := &Store{Opt: opt, Ctx: ctx}
	s.LostNotes = LostNotes{s: s, added: make(chan struct{}, 1), packs: map[uint32]uint32{}}
	return s
}

// Path returns a path below the directory of the store.
func (s *Store) Path(elem ...string) string {
	return s.Opt.FS.PathJoin(append([]string{s.Opt.Dir}, elem...)...)
}

// Open opens the store packs and the index. remote reads objects in the bucket, and is nil if there
// is no bucket.
func (s *Store) Open(remote storepack.Remote) error {
	if err := durable.MkdirAll(s.Opt.FS, s.Path("disks")); err != nil {
		return err
	}
	if err := s.removeLocators(); err != nil {
		return err
	}
	if err := replaceIndex(s.Opt.FS, s.Opt.Dir); err != nil {
		return err
	}

	var err error
	s.PackStore, err = storepack.Open(s.Path("store"), storepack.Options{
		FS:           s.Opt.FS,
		CacheBytes:   s.Opt.FrameCacheBytes,
		Keys:         s.Opt.Keys,
		LeafKeys:     s.Opt.LeafKeys,
		ReserveBytes: s.Opt.ReserveBytes,
		Logger:       s.Opt.Logger,
		Remote:       remote,
	})
	if err != nil {
		return err
	}

	s.Index, err = index.Open(s.Path("index"), index.Options{
		FS:            s.Opt.FS,
		CacheBytes:    s.Opt.IndexCacheBytes,
		MemTableBytes: s.Opt.MemTableBytes,
		SpareBytes:    spareOf(s.Opt.ReserveBytes),
		Logger:        s.Opt.Logger,
	})
	if err != nil {
		if durable.MeansDamage(err) && !errors.Is(err, storepack.ErrFull) {
			err = s.indexDamage(err)
		}
		return errors.Join(err, s.PackStore.Close())
	}

	leafKeys, err := s.Index.LeafKeys()
	if IsIndexDamage(err) {
		err = s.indexDamage(err)
	}
	if err != nil {
		return errors.Join(err, s.Close())
	}
	for _, key := range leafKeys {
		s.Opt.LeafKeys.Add(key)
	}

	return nil
}

// AddLeafKey must precede the storing of leaves with the given key, which may be zero. On return,
// the key is durable.
func (s *Store) AddLeafKey(key leaf.Key) error {
	if _, done := s.indexedKeys.Load(key); done || key.IsZero() {
		return nil
	}
	if err := s.Index.AddLeafKey(key); err != nil {
		return err
	}

	s.Opt.LeafKeys.Add(key)
	s.indexedKeys.Store(key, nil)
	return nil
}

// spareOf returns the disk space that the index sets aside for itself, given the space that new
// points leave free.
func spareOf(reserveBytes int64) int64 { return min(reserveBytes/8, 16<<20) }

// Close closes the index and the store packs.
func (s *Store) Close() error {
	s.closeMu.Lock()
	defer s.closeMu.Unlock()
	s.closed = true
	s.readers.closeIdle()
	return errors.Join(s.Index.Close(), s.PackStore.Close())
}

// WhileOpen calls f and keeps the store open meanwhile, or returns ErrClosed. It is for callers
// that the node does not stop before it closes the store. Calls must not be nested.
func (s *Store) WhileOpen(f func() error) error {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.closed {
		return ErrClosed
	}
	return f()
}

// checkStore refuses an empty index if there are store packs from which it could be rebuilt.
func (s *Store) checkStore(groups int, usage map[uint32]index.Usage) error {
	count, bytes := s.PackStore.Usage()
	if groups > 0 || len(usage) > 0 || count-s.PackStore.Linked() <= lostIndexPacks {
		return nil
	}
	return s.indexDamage(fmt.Errorf("it is empty, although there are %d store packs of %d bytes", count, bytes))
}

// lostIndexPacks is the number of packs that may exist next to an empty index. The first,
// unfinished points of a new node can leave that many. Linked packs do not count, because a point
// links many of them at once.
const lostIndexPacks = 16

// CheckAgainstPacks returns an error if the index, which contains the given number of groups, does
// not match the store packs. Otherwise it queues the unreferenced packs for deletion.
func (s *Store) CheckAgainstPacks(groups int) error {
	examined, err := s.Index.Packs.Examined()
	if err != nil {
		return err
	}

	s.PackStore.Skip(max(examined, lastKeptPack(s.Opt)))
	usage := s.Index.Packs.All()
	for no := range usage {
		if !storepack.IsShared(no) {
			s.PackStore.Skip(no)
		}
	}

	if err := errors.Join(s.checkStore(groups, usage), s.checkUnknown(usage)); err != nil {
		return err
	}

	for no := range s.PackStore.Packs() {
		if usage[no].Live == 0 && !s.Index.Packs.NeverReferenced(no) { // there can be a pack of notes for each point; gc.Deleter.Run handles them
			s.Index.Packs.PutDead(no)
		}
	}

	for _, no := range s.PackStore.Missing {
		if usage[no].Live == 0 {
			s.Index.Packs.PutDead(no)
		}
	}

	return nil
}

// LoadInherited tells the pack store which packs are from before the node had a bucket.
func (s *Store) LoadInherited() error {
	last, err := s.Index.Packs.Inherited(s.Opt.HasBucket, slices.Max(append(s.PackStore.Recent(), 0)))
	s.PackStore.SetInherited(last)
	return err
}

// LowerPriority locks the calling goroutine to a thread with the configured niceness. The thread
// ends with the goroutine, so no other goroutine inherits the priority.
func (s *Store) LowerPriority() {
	if s.Opt.Nice <= 0 {
		return
	}
	runtime.LockOSThread()
	// The system call returns 20 minus the niceness. A process that was started with a lower
	// priority keeps it.
	if priority, err := unix.Getpriority(unix.PRIO_PROCESS, unix.Gettid()); err == nil && 20-priority >= s.Opt.Nice {
		return
	}
	if err := unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), s.Opt.Nice); err != nil {
		s.Opt.Logger.Warn("replica: cannot lower the priority of a worker", "err", err)
	}
}

// LocatorPrefix starts the name of the temporary directory that a group has while it is copied from
// a peer. See cloud.Locator.
const LocatorPrefix = "book."

// removeLocators removes the temporary directories that a killed process has left.
func (s *Store) removeLocators() error {
	names, err := s.Opt.FS.List(s.Opt.Dir)
	for _, name := range names {
		if len(name) > len(LocatorPrefix) && name[:len(LocatorPrefix)] == LocatorPrefix {
			err = errors.Join(err, s.Opt.FS.RemoveAll(s.Path(name)))
		}
	}
	return err
}
