package storepack

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target/errkind"
)

// Errors returned by a Store. ErrDamaged is wrapped together with the details.
var (
	ErrNotFound = errors.New("store pack is not there")
	ErrDamaged  = errors.New("store pack is damaged")
	ErrFull     = errkind.Full.Errorf("no space left for store packs")
	ErrClosed   = errors.New("store of packs is closed")

	ErrUnreachable = errors.New("the bucket cannot be reached")
)

const suffix = ".pack"

// Options configure a Store. The zero value is usable.
type Options struct {
	FS         vfs.FS     // default: the operating system's
	BytesMax   int        // size at which a pack is closed; default and maximum pack.MaxBytes
	CacheBytes int64      // decoded frames kept in memory; default 32 MiB
	FilesMax   int        // packs kept open for reading; default 256
	Keys       *keys.Ring // decrypts encrypted frames
	LeafKeys   *LeafKeys  // verifies blocks against their leaves
	Remote     Remote     // the bucket; nil if there is none
	Logger     *slog.Logger

	// ReserveBytes is the file system's reserve. Append uses it as reserve.Ingestion, unless the
	// Builder has Frees or Reclaims set.
	ReserveBytes int64
}

func (o *Options) fill() {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.BytesMax <= 0 || o.BytesMax > pack.MaxBytes {
		o.BytesMax = pack.MaxBytes
	}
	if o.CacheBytes <= 0 {
		o.CacheBytes = 32 << 20
	}
	if o.FilesMax <= 0 {
		o.FilesMax = 256
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Store is a directory of store packs. Safe for concurrent use. Only one Store may be open on a
// directory.
type Store struct {
	Summaries Summaries
	Missing   []uint32 // the packs of which Open found only the summary or the reference file

	dir      string
	opt      Options
	cache    *cache
	ahead    *ahead // nil if there is no bucket
	failures failures
	files    *files

	opened  time.Time
	passing passing

	mu         sync.Mutex
	packs      map[uint32]*info
	references map[uint32]int64 // sizes of the reference files
	bytes      byteCount
	active     [temperatures]*active // if nil, the next Append starts a new pack
	next       uint32
	closed     bool
}

// temperature selects one of the packs that are appended to. Cold frames have their own, so that
// they are not rewritten whenever short-lived frames die.
type temperature int

const (
	hot temperature = iota
	cold
	coldDeltas // among whole blocks, many small deltas would keep a mostly dead pack from being compacted
	temperatures
)

func (b *Builder) temperature() temperature {
	switch {
	case b.Deltas:
		return coldDeltas
	case b.Cold:
		return cold
	}
	return hot
}

// info is the in-memory state of one pack.
type info struct {
	bytes    int64 // size so far
	pending  int   // appends whose index entries are not written yet
	pins     int32 // see Pin
	retired  bool  // see Retire
	finished bool
	created  time.Duration // since Store.opened
	owner    Owner
}

// Open opens the store in dir, which it creates durably if absent. Packs of earlier runs are never
// appended to.
func Open(dir string, opt Options) (*Store, error) {
	opt.fill()

	s := &Store{
		dir:        dir,
		opt:        opt,
		packs:      map[uint32]*info{},
		references: map[uint32]int64{},
		next:       1,
		opened:     time.Now(),
		cache:      newCache(opt.CacheBytes),
	}

	s.Summaries = Summaries{fs: opt.FS, dir: dir, log: opt.Logger}
	s.files = newFiles(opt.FilesMax, s.open)
	s.passing.drop, s.passing.dropped = s.uncache, map[uint32]bool{}

	if opt.Remote != nil {
		s.ahead = &ahead{remote: opt.Remote}
	}
	if err := durable.MkdirAll(opt.FS, dir); err != nil {
		return nil, fmt.Errorf("store packs: %w", err)
	}

	names, err := opt.FS.List(dir)
	if err != nil {
		return nil, fmt.Errorf("store packs: %w", err)
	}

	for _, name := range names {
		if err := s.load(name); err != nil {
			return nil, fmt.Errorf("store packs: %w", err)
		}
	}

	missing := slices.DeleteFunc(s.Missing, func(no uint32) bool { return s.packs[no] != nil })
	s.Missing = slices.Compact(slices.Sorted(slices.Values(missing)))
	return s, nil
}

// load records a file that Open has found.
func (s *Store) load(name string) error {
	if name == guardName || name == tempName {
		return nil
	}

	path := s.opt.FS.PathJoin(s.dir, name)
	no, owner, err := parseName(name)
	if err != nil {
		s.opt.Logger.Warn("store packs: ignoring a file that is not a pack", "file", path)
		return nil
	}

	s.next = max(s.next, no+1)
	if !strings.HasSuffix(name, suffix) {
		s.Missing = append(s.Missing, no) // Open removes those that exist
	}
	if name == summaryFileName(no) {
		return nil
	}

	stat, err := s.opt.FS.Stat(path)
	if err != nil {
		return err
	}

	if strings.HasSuffix(name, suffix) {
		s.packs[no] = &info{bytes: stat.Size(), finished: true, owner: owner}
	} else {
		s.references[no] = stat.Size()
	}

	s.bytes.add(no, stat.Size())
	return nil
}

// SyncFound syncs all existing packs and reference files, because a killed process may have left
// some that are not durable.
func (s *Store) SyncFound() error {
	var paths []string
	for no := range s.Packs() {
		paths = append(paths, s.path(no))
	}

	for no := range s.ReferenceFiles() {
		paths = append(paths, s.referencePath(no))
	}

	for _, path := range paths {
		f, err := s.opt.FS.Open(path)
		if err == nil {
			err = errors.Join(f.SyncData(), f.Close())
		}
		if err != nil {
			return fmt.Errorf("sync %s: %w", path, err)
		}
	}

	return durable.SyncDir(s.opt.FS, s.dir)
}

// FileName returns the name of the file that has pack no, unless that is a linked pack.
func FileName(no uint32) string { return fileName(no, Owner{}) }

func fileName(no uint32, o Owner) string {
	if o == (Owner{}) {
		return fmt.Sprintf("%08x%s", no, suffix)
	}
	return fmt.Sprintf("%08x-%08x-%016x%s", no, o.Volume, o.Point, suffix)
}

func parseName(name string) (no uint32, o Owner, err error) {
	_, _ = fmt.Sscanf(name, "%x-%x-%x", &no, &o.Volume, &o.Point) // the comparison detects all errors
	if no == 0 || fileName(no, o) != name && referenceFileName(no) != name && summaryFileName(no) != name {
		return 0, Owner{}, fmt.Errorf("%q is not the name of a store pack", name)
	}
	return no, o, nil
}

// NumberOf returns the number of the pack to which a file of a store belongs, or 0.
func NumberOf(name string) uint32 {
	if name == guardName {
		return 0
	}
	no, _, _ := parseName(name)
	return no
}

// path returns the path of an existing pack. The caller must not hold s.mu.
func (s *Store) path(no uint32) string { return s.pathOf(no, s.ownerOf(no)) }

func (s *Store) pathOf(no uint32, o Owner) string { return s.opt.FS.PathJoin(s.dir, fileName(no, o)) }

// Skip prevents new packs from getting numbers up to no, which the index may still refer to.
func (s *Store) Skip(no uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next = max(s.next, no+1)
}

// NewMissing returns a number that no pack will get. Blocks whose content is lost are given a
// location in such a pack.
func (s *Store) NewMissing() uint32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next++
	return s.next - 1
}

// Packs returns the size of every pack in bytes.
func (s *Store) Packs() map[uint32]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := make(map[uint32]int64, len(s.packs))
	for no, i := range s.packs {
		m[no] = i.bytes
	}
	return m
}

// After returns the lowest number of a pack above no, or 0, and the time when that pack was created
// or found by Open.
func (s *Store) After(no uint32) (uint32, time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for no++; no < s.next; no++ {
		if i := s.packs[no]; i != nil {
			return no, s.opened.Add(i.created)
		}
	}
	return 0, time.Time{}
}

// Size returns the current size of a pack in bytes, or 0 if it does not exist.
func (s *Store) Size(no uint32) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := s.packs[no]; i != nil {
		return i.bytes
	}
	return 0
}

// Usage returns the number of packs and their total size in bytes, including the reference files.
func (s *Store) Usage() (count int, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.packs), s.bytes.total
}

// Closed reports whether a pack is there, is not appended to any more, and no Append to it awaits
// Release.
func (s *Store) Closed(no uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.packs[no]
	return i != nil && i.finished && i.pending == 0
}

// Delete removes a pack if it is Closed, and reports whether the pack is gone. Nothing may refer to
// the pack any more. The deletion is durable on return, because a pack that reappeared would look
// like one that the index has lost.
func (s *Store) Delete(no uint32) (bool, error) {
	s.mu.Lock()
	i := s.packs[no]
	if i != nil && (!i.finished || i.pending > 0 || i.pins > 0) {
		s.mu.Unlock()
		return false, nil
	}

	if i != nil {
		s.bytes.add(no, -i.bytes)
	}

	delete(s.packs, no)
	s.mu.Unlock()
	err := durable.Remove(s.opt.FS, s.Summaries.path(no))
	if err == nil {
		err = s.deleteReferences(no)
	}
	if i == nil {
		return err == nil, err
	}

	s.files.drop(no)
	s.cache.drop(no)
	s.passing.forget(no)

	if err == nil {
		err = s.opt.FS.Remove(s.pathOf(no, i.owner))
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) { // an earlier attempt may not have been durable
		err = durable.SyncDir(s.opt.FS, s.dir)
	}

	if err != nil {
		s.mu.Lock()
		s.packs[no] = i // a later call retries the deletion
		s.bytes.add(no, i.bytes)
		s.mu.Unlock()
		return false, fmt.Errorf("delete store pack %d: %w", no, err)
	}

	return true, nil
}

// FinishPack closes the pack that receives new points, so that it can be deleted. The next Append
// begins another.
func (s *Store) FinishPack() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.finishLocked(hot)
}

// Finish closes the pack no if it is still being appended to.
func (s *Store) Finish(no uint32) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for t := range temperatures {
		if a := s.active[t]; a != nil && a.no == no {
			return s.finishLocked(t)
		}
	}
	return nil
}

// FinishOlder ensures that the frames of b are not appended to a pack below no.
func (s *Store) FinishOlder(no uint32, b *Builder) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := b.temperature()
	if a := s.active[t]; a != nil && a.no < no {
		return s.finishLocked(t)
	}
	return nil
}

func (s *Store) finishLocked(t temperature) error {
	a := s.active[t]
	if a == nil {
		return nil
	}
	s.active[t] = nil
	s.packs[a.no].finished = true
	return a.release()
}

// Close closes the files. Appends that were not synced may be lost.
func (s *Store) Close() error {
	s.mu.Lock()
	s.closed = true
	hotErr := s.finishLocked(hot)
	coldErr := s.finishLocked(cold)
	deltasErr := s.finishLocked(coldDeltas)
	err := errors.Join(hotErr, coldErr, deltasErr)
	s.mu.Unlock()
	if s.ahead != nil {
		s.ahead.close()
	}
	return errors.Join(err, s.files.close())
}

func full(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	return err
}
