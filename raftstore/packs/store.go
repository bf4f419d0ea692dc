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

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/durable"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target/errkind"
)

// What can go wrong with a pack of the store.
var (
	ErrNotFound = errkind.NotFound.Errorf("pack is not in the store")
	ErrDamaged  = errkind.Damaged.Errorf("stored pack is damaged")
	ErrFull     = errkind.Full.Errorf("pack store is full")
)

// Options configure a Store. The zero value is usable.
type Options struct {
	FS           vfs.FS       // default: the operating system's
	BytesMax     int64        // total size of all packs; 0: no limit
	ReserveBytes int64        // space of the file system that Put leaves free
	Keys         *keys.Ring   // encrypts packs, and opens those that are; nil: all are in the clear
	Logger       *slog.Logger // default: discard

	segmentBytes int64 // of the landing log; tests make it small
}

// Store is a directory of packs. Safe for concurrent use. Only one Store may be open on a directory.
type Store struct {
	dir     string
	opt     Options
	landing *landing

	mu         sync.Mutex
	have       map[pack.ID]entry
	bytes      int64
	writes     uint64                    // names temporary files
	busy       map[pack.ID]chan struct{} // packs being written or deleted; closed when done
	condensing bool                      // somebody moves packs within the landing log

	made sync.Map // has the folders that are durable
}

type entry struct {
	size      uint32   // as stored
	location  location // in the landing log; zero: the pack has a file of its own
	encrypted bool     // stored as package keys has encrypted it
	damaged   bool     // found wrong when read; the next Put replaces it
	sum       uint64   // XXH3 of the pack, when Put has checked it against its ID since Open; 0: not known
}

// encryptedSuffix ends the name of a file that has an encrypted pack.
const encryptedSuffix = ".sealed"

// plain returns the size of the pack itself.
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

// encryptedWith is what is bound to an encrypted pack.
func encryptedWith(id pack.ID) []byte { return append([]byte("wire pack "), id[:]...) }

// Open opens the store in dir, which it creates durably if absent. What a crash left half-written is removed.
func Open(dir string, opt Options) (*Store, error) {
	if opt.FS == nil {
		opt.FS = vfs.Default
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Store{dir: dir, opt: opt, have: map[pack.ID]entry{}, busy: map[pack.ID]chan struct{}{}}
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

// Close closes the files. Nothing may be under way. What Put has returned for is on stable storage without it.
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

// List returns all packs that Has reports, in no order.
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

// take waits until nobody else writes or deletes the pack and keeps others from it until the returned function is
// called.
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

// Put stores the pack id whose bytes are b, after checking that they are; it is encrypted for the group if the store encrypts.
// On return without error it is on stable storage, and so is its directory entry. A pack that is there already is not
// written again. b is not kept. Errors: pack.ErrCorrupt when b is not the pack, ErrFull, keys.ErrKey, or the file
// system's.
func (s *Store) Put(group ident.GroupID, id pack.ID, b []byte) error {
	late := len(b) > landedBytesMax && len(b) <= pack.MaxBytes && !s.opt.Keys.Encrypting() // checked while it is written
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
	if err := s.room(int64(len(b))); err != nil {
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

// enter makes e what is known of the pack, and frees what was there before it.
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
		s.opt.Logger.Warn("pack store: remove a file that is not needed", "pack", id, "err", err)
	}
}

// smallPack is how large a pack may be, bytes, to take from the reserve: it may bring what hosts have discarded, and make room.
const smallPack = 64 << 10

func (s *Store) room(n int64) error {
	if _, bytes := s.Usage(); s.opt.BytesMax > 0 && bytes+n > s.opt.BytesMax {
		return fmt.Errorf("%w: %d bytes of %d used, %d more asked for", ErrFull, bytes, s.opt.BytesMax, n)
	}
	if s.opt.ReserveBytes <= 0 {
		return nil
	}
	usage, err := s.opt.FS.GetDiskUsage(s.dir)
	if err != nil {
		return nil // a file system that can not tell answers ENOSPC when it is full
	}
	keep := s.opt.ReserveBytes
	if n <= smallPack {
		keep /= 2
	}
	if avail := int64(min(usage.AvailBytes, 1<<62)); avail-n < keep {
		return fmt.Errorf("%w: %d bytes free, %d are kept in reserve", ErrFull, avail, keep)
	}
	return nil
}

// inFolder makes a folder of packs and calls write; after that the folder is durable. That it is there does not say so: another Put may
// have made it just now. Its name is synced last, when the sync of the pack has left the file system little to do.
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

// forget takes a pack whose write failed out of the store: it is not known to be durable.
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

// Delete removes the pack. A pack that is not there is not an error. Not durable on return: after power loss the pack
// may be back, whole.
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
