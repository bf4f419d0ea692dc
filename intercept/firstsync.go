package intercept

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/todo"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target/errkind"
)

// firstSyncs tracks the volumes whose initial content has not been sent to the provider in full. Each epoch carries a piece of
// the unsent content. Ranges that no epoch has carried yet read as zeroes, both in the epoch's views and at the provider.
// firstSyncs guards the maps of unsent ranges and their files.
type firstSyncs struct {
	dir                *groupDir
	log                *wal.Log
	bases              *bases
	logger             *slog.Logger
	pieceMin, pieceMax int64 // bytes
	learned            func(volume string, layout *classify.Map)

	sync.Mutex
	volumes map[uint32]*firstSync
	budget  int64 // size of the next piece in bytes
}

// firstSync is the state of the first sync of one volume.
//
// Invariant: unsent is the map in stored with the highest end that is not after the last committed point.
type firstSync struct {
	number uint32
	id     ident.VolumeID
	unsent *todo.Map               // at the last committed point
	stored map[ident.Seq]*todo.Map // durable maps, by the end of their point
	layout *classify.Map           // location of file system metadata; nil until it is read
	rate   float64                 // recent send rate in bytes per second; 0 until it is measured
}

// piece is the part of one volume's initial content that one epoch carries.
type piece struct {
	sync   *firstSync
	before *todo.Map      // unsent ranges at the start of the epoch
	next   *todo.Map      // unsent ranges at the end of the epoch
	ranges *extent.Sealed // ranges that the epoch carries
	bytes  int64
}

// A piece is sized to be sent in pieceTime at the measured rate, within these limits.
const (
	pieceBytesMin = 32 << 20
	pieceBytesMax = 1 << 30
	pieceTime     = 2 * time.Second
)

const (
	todoPrefix = "todo-"
	todoSuffix = ".map"
)

func todoName(dir string, id ident.VolumeID, end ident.Seq) string {
	return filepath.Join(dir, fmt.Sprintf("%s%s-%d%s", todoPrefix, id, end, todoSuffix))
}

// any reports whether any first sync is in progress.
func (s *firstSyncs) any() bool {
	s.Lock()
	defer s.Unlock()
	return len(s.volumes) > 0
}

func (s *firstSyncs) find(number uint32) *firstSync {
	s.Lock()
	defer s.Unlock()
	return s.volumes[number]
}

func (s *firstSyncs) putLocked(f *firstSync) {
	if s.volumes == nil {
		s.volumes = make(map[uint32]*firstSync)
	}
	s.volumes[f.number] = f
}

// files adds the paths of the map files to keep.
func (s *firstSyncs) files(keep map[string]bool) {
	s.Lock()
	defer s.Unlock()
	for _, f := range s.volumes {
		for end := range f.stored {
			keep[todoName(s.dir.path, f.id, end)] = true
		}
	}
}

// add durably starts the first sync of a volume that is about to be created. m holds the ranges to send.
func (s *firstSyncs) add(b *base, m *todo.Map) error {
	if err := s.storeTodo(b.id, 0, m); err != nil {
		return err
	}
	s.Lock()
	defer s.Unlock()
	s.putLocked(&firstSync{number: b.number, id: b.id, unsent: m, stored: map[ident.Seq]*todo.Map{0: m}})
	return nil
}

// storeTodo durably writes a map of unsent ranges.
func (s *firstSyncs) storeTodo(id ident.VolumeID, end ident.Seq, m *todo.Map) error {
	name := todoName(s.dir.path, id, end)
	f, err := durable.Put(s.dir.fs, name, name+newSuffix, func(f vfs.File) error {
		_, err := f.WriteAt(m.Encode(end), 0)
		return err
	})
	if err != nil {
		return fmt.Errorf("map of what is to do: %w", err)
	}
	return f.Close()
}

// load reads the stored maps of all existing volumes.
func (s *firstSyncs) load(committed ident.Seq) error {
	names, err := s.dir.fs.List(s.dir.path)
	if err != nil {
		return fmt.Errorf("map of what is to do: %w", err)
	}
	for _, b := range s.bases.all() {
		f := &firstSync{number: b.number, id: b.id, stored: make(map[ident.Seq]*todo.Map)}
		for _, name := range names {
			rest, ok := strings.CutPrefix(name, todoPrefix+b.id.String()+"-")
			number, whole := strings.CutSuffix(rest, todoSuffix)
			end, err := strconv.ParseUint(number, 10, 64)
			if !ok || !whole || err != nil {
				continue
			}
			if f.stored[ident.Seq(end)], err = s.loadTodo(filepath.Join(s.dir.path, name), ident.Seq(end)); err != nil {
				return err
			}
		}
		if len(f.stored) > 0 {
			s.putLocked(f)
		}
	}
	return s.advance(committed)
}

func (s *firstSyncs) loadTodo(name string, end ident.Seq) (*todo.Map, error) {
	f, err := s.dir.fs.Open(name)
	if err != nil {
		return nil, fmt.Errorf("map of what is to do: %w", err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, fmt.Errorf("map of what is to do: %w", err)
	}
	b := make([]byte, size)
	if err := readFull(f, b, 0); err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	m, at, err := todo.Decode(b)
	switch {
	case errors.Is(err, errkind.Version):
		return nil, fmt.Errorf("%s: %w", name, err)
	case err == nil && at != end:
		err = fmt.Errorf("it is the map of the point that ends at %d", at)
	}
	if err != nil {
		return nil, &DamageError{Path: name, Err: err}
	}
	return m, nil
}

// storePieces makes durable the maps that apply once e is committed, and the leaves that were computed for e's pieces.
func (s *firstSyncs) storePieces(e *Epoch) error {
	for number, p := range e.pieces {
		if err := s.bases.get(number).syncLeaves(); err != nil {
			return latchSync(s.log, err) // the failed sync may also have lost the destager's entries
		}
		if err := s.storeTodo(p.sync.id, e.end, p.next); err != nil {
			return err
		}
		s.Lock()
		p.sync.stored[e.end] = p.next
		s.Unlock()
	}
	return nil
}

// advance switches to the maps of the committed point that ends at end. An error means only that an obsolete map file remains.
func (s *firstSyncs) advance(end ident.Seq) (failed error) {
	s.Lock()
	defer s.Unlock()
	for number, f := range s.volumes {
		ends := slices.Sorted(maps.Keys(f.stored))
		last := -1
		for last+1 < len(ends) && ends[last+1] <= end {
			last++
		}
		if last < 0 {
			continue
		}
		f.unsent = f.stored[ends[last]]
		err := s.dropTodo(f, ends[:last])
		if f.unsent.Bytes() > 0 {
			continue
		}
		err = errors.Join(err, s.dropTodo(f, ends[last+1:]))
		delete(s.volumes, number)
		// An older map that remains, or reappears after a power loss, would hide data that the provider already has. The newest map is
		// therefore removed only after the removal of the others is durable.
		if err == nil {
			err = s.dir.fs.SyncDir(s.dir.path)
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("map of what is to do: %w", err))
		} else {
			_ = s.dropTodo(f, ends[last:last+1]) // if it remains, it hides nothing and is removed when the group is next opened
			s.logger.Info("the provider has all of the volume", "volume", f.id)
		}
	}
	return failed
}

// dropTodo removes the maps at ends. A map that cannot be removed stays in f.stored for the next attempt.
func (s *firstSyncs) dropTodo(f *firstSync, ends []ident.Seq) (failed error) {
	for _, end := range ends {
		if err := s.dir.fs.Remove(todoName(s.dir.path, f.id, end)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			failed = errors.Join(failed, err)
			continue
		}
		delete(f.stored, end)
	}
	return failed
}

// forget drops the first sync of a deleted volume.
func (s *firstSyncs) forget(b *base) {
	s.Lock()
	defer s.Unlock()
	f := s.volumes[b.number]
	if f == nil {
		return
	}
	delete(s.volumes, b.number)
	for end := range f.stored {
		_ = s.dir.fs.Remove(todoName(s.dir.path, f.id, end))
	}
}

// measure updates the send rates and the next piece size from the time that e took to commit.
func (s *firstSyncs) measure(e *Epoch) {
	s.Lock()
	defer s.Unlock()
	var total int64
	for _, p := range e.pieces {
		total += p.bytes
	}
	took := time.Since(e.taken).Seconds()
	if total == 0 || took <= 0 {
		return
	}
	for _, p := range e.pieces {
		rate := float64(p.bytes) / took
		if p.sync.rate > 0 {
			rate = 0.7*p.sync.rate + 0.3*rate
		}
		p.sync.rate = rate
	}
	s.budget = int64(float64(total) / took * pieceTime.Seconds())
}

// FirstSync is the progress of sending a volume's initial content to the provider.
type FirstSync struct {
	Total int64   // bytes to send when the first sync began
	Left  int64   // bytes still to send
	Rate  float64 // recent rate in bytes per second; 0 until it is measured
}

// FirstSync returns the progress of the volume's first sync, or false if the provider has all of its initial content. It is
// safe for concurrent use.
func (v *Volume) FirstSync() (FirstSync, bool) {
	s := v.group.firstSyncs
	s.Lock()
	defer s.Unlock()
	f := s.volumes[v.number]
	if f == nil {
		return FirstSync{}, false
	}
	return FirstSync{Total: f.unsent.Total(), Left: f.unsent.Bytes(), Rate: f.rate}, true
}
