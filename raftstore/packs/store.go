package packs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target/errkind"
)

// Errors returned by a Store.
var (
	ErrNotFound = errkind.NotFound.Errorf("pack is not in the store")
	ErrDamaged  = errkind.Damaged.Errorf("stored pack is damaged")
	ErrFull     = errkind.Full.Errorf("pack store is full")
)

// Options configure a Store. The zero value is usable.
type Options struct {
	FS           vfs.FS       // default: the operating system's
	BytesMax     int64        // limit on the total size of all packs; 0 means no limit
	ReserveBytes int64        // space of the file system that Put leaves free
	Keys         *keys.Ring   // encrypts and decrypts packs; nil disables encryption
	Logger       *slog.Logger // default: discard

	// LeafKey returns the cluster's leaf key, or the zero Key. It may be nil.
	LeafKey func() leaf.Key

	segmentBytes int64 // segment size of the landing log; tests make it small
}

// Store is a directory of packs. Safe for concurrent use. Only one Store may be open on a
// directory.
type Store struct {
	// LeafKeys verifies bulk packs. The replica shares it, and adds the keys of its points.
	LeafKeys storepack.LeafKeys

	dir     string
	opt     Options
	landing *landing

	mu         sync.Mutex
	have       map[pack.ID]entry
	bytes      int64
	writes     uint64                    // counter for the names of temporary files
	busy       map[pack.ID]chan struct{} // packs being written or deleted; closed when done
	condensing bool                      // a condense call is running

	made sync.Map // the set of directories known to be durable
}

type entry struct {
	size      uint32   // stored size, including encryption overhead
	location  location // position in the landing log; zero if the pack has its own file
	encrypted bool     // stored in the encrypted form of package keys
	damaged   bool     // a read found it corrupt; the next Put replaces it
	sum       uint64   // XXH3 of the pack if Put has verified it since Open, otherwise 0
}

// encryptedSuffix is the file name suffix of an encrypted pack.
const encryptedSuffix = ".sealed"

// plain returns the size of the pack without encryption overhead.
func (e entry) plain() uint32 {
	if e.encrypted {
		return max(e.size, keys.Overhead) - keys.Overhead
	}
	return e.size
}

func (e entry) kind() byte {
	if e.encrypted {
		return recordEncrypted
	}
	return recordPack
}

// encryptedWith returns the associated data that is authenticated with an encrypted pack.
func encryptedWith(id pack.ID) []byte { return append([]byte("wire pack "), id[:]...) }

// Open opens the store in dir, creating the directory durably if necessary. It removes partial
// files left by a crash.
func Open(dir string, opt Options) (*Store, error) {
	if opt.FS == nil {
		opt.FS = vfs.Default
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}

	s := &Store{dir: dir, opt: opt, have: map[pack.ID]entry{}, busy: map[pack.ID]chan struct{}{}}
	s.LeafKeys.Cluster = opt.LeafKey
	s.landing = newLanding(opt.FS, s.path("landing"), opt.Logger)
	s.landing.encrypts = opt.Keys != nil

	if opt.segmentBytes > 0 {
		s.landing.segmentBytes = opt.segmentBytes
	}

	for _, dir := range []string{s.path("tmp"), s.landing.dir} {
		if err := durable.MkdirAll(opt.FS, dir); err != nil {
			return nil, fmt.Errorf("pack store: %w", err)
		}
	}

	if err := s.cleanTemp(); err != nil {
		return nil, fmt.Errorf("pack store: %w", err)
	}
	if err := s.load(); err != nil {
		return nil, errors.Join(fmt.Errorf("pack store: %w", err), s.landing.close())
	}
	return s, nil
}

// Close closes the files. No other call may be in progress. Packs are durable when Put returns,
// even without Close.
func (s *Store) Close() error {
	if err := s.landing.close(); err != nil {
		return fmt.Errorf("close pack store: %w", err)
	}
	return nil
}

func (s *Store) path(elem ...string) string {
	return s.opt.FS.PathJoin(append([]string{s.dir}, elem...)...)
}

func (s *Store) folder(id pack.ID) string { return s.path(id.String()[2:4]) }

func (s *Store) file(id pack.ID, encrypted bool) string {
	name := id.String()
	folder := name[2:4]
	if encrypted {
		name += encryptedSuffix
	}
	return s.path(folder, name)
}

func (s *Store) cleanTemp() error {
	names, err := s.opt.FS.List(s.path("tmp"))
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := s.opt.FS.Remove(s.path("tmp", name)); err != nil {
			return err
		}
	}
	return nil
}

// Has reports whether the pack is there and not known to be damaged.
func (s *Store) Has(id pack.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.have[id]
	return ok && !e.damaged
}

// List returns all packs for which Has is true, in no particular order.
func (s *Store) List() []pack.Ref {
	s.mu.Lock()
	defer s.mu.Unlock()
	refs := make([]pack.Ref, 0, len(s.have))
	for id, e := range s.have {
		if !e.damaged {
			refs = append(refs, pack.Ref{ID: id, Size: e.plain()})
		}
	}
	return refs
}

// Usage returns the number of packs and their total size in bytes.
func (s *Store) Usage() (count int, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.have), s.bytes
}

// take locks a pack against other writes and deletions until release is called.
func (s *Store) take(id pack.ID) (release func()) {
	s.mu.Lock()
	for s.busy[id] != nil {
		wait := s.busy[id]
		s.mu.Unlock()
		<-wait
		s.mu.Lock()
	}

	done := make(chan struct{})
	s.busy[id] = done
	s.mu.Unlock()

	return func() {
		s.mu.Lock()
		delete(s.busy, id)
		s.mu.Unlock()
		close(done)
	}
}

// Put verifies that b is the pack id and stores it, encrypted for the group if encryption is
// enabled. On success the pack and its directory entry are on stable storage. An existing pack is
// not written again. Put does not retain b. It fails with pack.ErrCorrupt if b does not match id or
// if the content of a bulk pack does not match its leaves, or with ErrFull, keys.ErrKey, or a file
// system error.
func (s *Store) Put(group ident.GroupID, id pack.ID, b []byte) error {
	late := len(b) > landedBytesMax && len(b) <= pack.MaxBytes && !s.opt.Keys.Encrypting() // verify while writing
	if !late {
		if _, err := pack.Open(b, id); err != nil {
			return fmt.Errorf("put pack: %w", err)
		}
	}
	defer s.take(id)()

	if s.Has(id) {
		if _, err := pack.Open(b, id); late && err != nil {
			return fmt.Errorf("put pack: %w", err)
		}
		return nil
	}

	err := s.room(int64(len(b)))
	if err == nil && pack.IsBulk(b) {
		err = storepack.VerifyBulk(b, &s.LeafKeys)
	}
	if err != nil {
		return fmt.Errorf("put pack %s: %w", id, err)
	}

	encrypter, err := s.opt.Keys.Encrypter(context.Background(), group)
	if err != nil {
		return fmt.Errorf("put pack %s: %w", id, err)
	}

	e, err := s.write(id, b, encrypter)
	if errors.Is(err, pack.ErrCorrupt) {
		return fmt.Errorf("put pack: %w", err) // nothing but a temporary file was touched
	}

	if err != nil {
		s.forget(id, e)
		if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
			err = fmt.Errorf("%w: %w", ErrFull, err)
		}
		return fmt.Errorf("put pack %s: %w", id, err)
	}

	e.sum = xxh3.Hash(b)
	s.enter(id, e)
	return nil
}

// enter sets the pack's entry to e and frees the storage of the previous entry.
func (s *Store) enter(id pack.ID, e entry) {
	s.mu.Lock()
	old, had := s.have[id]
	s.have[id] = e
	s.bytes += int64(e.size) - int64(old.size)
	s.mu.Unlock()
	switch {
	case old.location.no != 0:
		s.landing.free(old.location, old.size)
	case had && (e.location.no != 0 || e.encrypted != old.encrypted):
		s.removeFile(id, old.encrypted)
	}
}

func (s *Store) removeFile(id pack.ID, encrypted bool) {
	if err := durable.Remove(s.opt.FS, s.file(id, encrypted)); err != nil {
		s.opt.Logger.Warn("pack store: cannot remove an unused file", "pack", id, "err", err)
	}
}

// smallPack is the size in bytes up to which a pack counts as one of reserve.SmallPacks.
const smallPack = 64 << 10

// CheckSpace returns ErrFull if Put would refuse a new pack of n bytes. All groups share the space.
func (s *Store) CheckSpace(_ ident.GroupID, n int64) error { return s.room(n) }

func (s *Store) room(n int64) error {
	if _, bytes := s.Usage(); s.opt.BytesMax > 0 && bytes+n > s.opt.BytesMax {
		return fmt.Errorf("%w: %d bytes of %d used, %d more asked for", ErrFull, bytes, s.opt.BytesMax, n)
	}
	if s.opt.ReserveBytes <= 0 {
		return nil
	}

	usage, err := s.opt.FS.GetDiskUsage(s.dir)
	if err != nil {
		return nil // if usage is unknown, rely on ENOSPC
	}

	writer := reserve.NewPacks
	if n <= smallPack {
		writer = reserve.SmallPacks
	}

	keep := writer.Leaves(s.opt.ReserveBytes)
	if avail := int64(min(usage.AvailBytes, 1<<62)); avail-n < keep {
		return fmt.Errorf("%w: %d bytes free, %d are kept in reserve", ErrFull, avail, keep)
	}
	return nil
}

// inFolder creates a pack directory, calls write, and makes the directory durable. An existing
// directory is not necessarily durable, because a concurrent Put may have just created it. The
// parent is synced last, when the sync of the pack has left the file system little to do.
func (s *Store) inFolder(dir string, write func() error) error {
	if _, made := s.made.Load(dir); made {
		return write()
	}
	if err := s.opt.FS.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := write(); err != nil {
		return err
	}
	if err := durable.SyncDir(s.opt.FS, s.dir); err != nil {
		return err
	}

	s.made.Store(dir, nil)
	return nil
}

// write stores a small pack in the landing log and a large one in a file of its own.
func (s *Store) write(id pack.ID, b []byte, encrypter *keys.Encrypter) (entry, error) {
	e := entry{encrypted: encrypter != nil}
	lands := len(b) <= landedBytesMax
	if e.encrypted {
		b = encrypter.Encrypt(make([]byte, 0, len(b)+keys.Overhead), b, encryptedWith(id))
	}

	e.size = uint32(len(b))
	var err error
	if lands {
		e.location, err = s.landing.append(id, e.kind(), b)
		return e, err
	}

	s.mu.Lock()
	s.writes++
	temp := s.path("tmp", strconv.FormatUint(s.writes, 10))
	s.mu.Unlock()

	return e, s.inFolder(s.folder(id), func() error {
		if e.encrypted {
			return durable.WriteFile(s.opt.FS, s.file(id, true), temp, b)
		}
		return durable.WriteChecked(s.opt.FS, s.file(id, false), temp, b, pack.Checker(b, id))
	})
}

// forget removes a pack whose write failed, because the pack is not known to be durable.
func (s *Store) forget(id pack.ID, e entry) {
	s.removeFile(id, e.encrypted)
	s.drop(id)
}

func (s *Store) drop(id pack.ID) {
	s.mu.Lock()
	e := s.have[id]
	s.bytes -= int64(e.size)
	delete(s.have, id)
	s.mu.Unlock()
	if e.location.no != 0 {
		s.landing.free(e.location, e.size)
	}
}

// Link gives the file of a pack a second name, path, which must be in the same file system. The
// content is durable, the name is not. The store never modifies the file. Link fails if the pack is
// encrypted or has no file of its own.
func (s *Store) Link(id pack.ID, path string) error {
	defer s.take(id)()
	s.mu.Lock()
	e, ok := s.have[id]
	s.mu.Unlock()
	if !ok || e.damaged || e.encrypted || e.location.no != 0 {
		return fmt.Errorf("%w as a plain file: %s", ErrNotFound, id)
	}
	return s.opt.FS.Link(s.file(id, false), path)
}

// Delete removes the pack. A missing pack is not an error. The deletion is not durable on return:
// after power loss the pack may reappear, intact.
func (s *Store) Delete(id pack.ID) error {
	if err := s.remove(id); err != nil {
		return fmt.Errorf("delete pack %s: %w", id, err)
	}
	s.condense()
	return nil
}

func (s *Store) remove(id pack.ID) error {
	defer s.take(id)()
	s.mu.Lock()
	e := s.have[id]
	s.mu.Unlock()
	if e.location.no != 0 {
		s.landing.deleted(id)
	} else if err := durable.Remove(s.opt.FS, s.file(id, e.encrypted)); err != nil {
		return err
	}
	s.drop(id)
	return nil
}
