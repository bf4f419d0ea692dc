package intercept

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/firstsync"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target/errkind"
)

// firstSyncs tracks the volumes whose initial content has not been sent to the provider in full.
// Each epoch carries a piece of the unsent content. Ranges that no epoch has carried yet read as
// zeroes, both in the epoch's views and at the provider. firstSyncs guards the maps of unsent
// ranges and their files.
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
// Invariant: current is the map in stored with the highest end that is not after the last committed
// point.
type firstSync struct {
	number  uint32
	id      ident.VolumeID
	current storedMap               // at the last committed point
	stored  map[ident.Seq]storedMap // durable maps, by the end of their point
	layout  *classify.Map           // location of file system metadata; nil until it is read
	rate    float64                 // recent send rate in bytes per second; 0 until it is measured

	estimate syncEstimate
	sending  []pieceTransfer // of the latest one or two epochs, oldest first; replaced, never modified
}

// storedMap is a map of unsent ranges that has a file.
type storedMap struct {
	unsent *firstsync.Map
	sum    uint64 // of the file
	lost   bool   // the file is missing or damaged; unsent then has all allocated ranges of the base
}

// done reports whether the provider has all of the volume.
func (m storedMap) done() bool { return !m.lost && m.unsent.Bytes() == 0 }

// errLostMap is the reason why the state of a volume at the provider is unknown.
var errLostMap = errors.New("the map of the first sync is lost")

// at returns the end of the map that is in effect at the point that ends at end.
func (f *firstSync) at(end ident.Seq) (found ident.Seq) {
	for stored := range f.stored {
		if stored <= end {
			found = max(found, stored)
		}
	}
	return found
}

// piece is the part of one volume's initial content that one epoch carries.
type piece struct {
	sync   *firstSync
	before *firstsync.Map // unsent ranges at the start of the epoch
	next   *firstsync.Map // unsent ranges at the end of the epoch
	ranges *extent.Sealed // ranges that the epoch carries
	bytes  int64
	resend bool // the map was lost, so the epoch carries the whole volume

	zeroBytes int64         // the part of bytes that is in blocks of zeroes
	hashing   time.Duration // time taken to read and hash the ranges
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

// unsentAt returns the ranges of a volume that the provider lacks at the point that ends at end,
// which must not precede the last commit. known is false if their map is lost.
func (s *firstSyncs) unsentAt(number uint32, end ident.Seq) (unsent *firstsync.Map, known bool) {
	s.Lock()
	defer s.Unlock()
	f := s.volumes[number]
	if f == nil {
		return nil, true
	}
	m := f.stored[f.at(end)]
	if m.lost {
		return nil, false
	}
	return m.unsent, true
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

// list returns the maps that the checkpoint st must list: those that apply at its committed point
// and at the point in doubt.
func (s *firstSyncs) list(st *checkpoint.State) (list []checkpoint.Map) {
	s.Lock()
	defer s.Unlock()

	for number, f := range s.volumes {
		end := f.at(st.Committed.End)
		if f.stored[end].done() {
			continue
		}
		list = append(list, checkpoint.Map{Volume: number, End: end, Sum: f.stored[end].sum})
		if st.Sent == nil {
			continue
		}
		if sent := f.at(st.Sent.Point.End); sent != end {
			list = append(list, checkpoint.Map{Volume: number, End: sent, Sum: f.stored[sent].sum})
		}
	}

	return list
}

// add starts the first sync of a volume that is about to be created. m holds the ranges to send.
// The first sync is durable after the next update of the checkpoint.
func (s *firstSyncs) add(b *base, m *firstsync.Map) error {
	stored, err := s.storeMap(b.id, 0, m)
	if err != nil {
		return err
	}
	s.Lock()
	defer s.Unlock()
	if len(s.volumes) == 0 {
		s.budget = 0 // the link may have become slower since the last first sync, and a large piece would delay all points of the group
	}
	s.putLocked(&firstSync{number: b.number, id: b.id, current: stored, stored: map[ident.Seq]storedMap{0: stored}})
	return nil
}

// storeMap durably writes a map of unsent ranges.
func (s *firstSyncs) storeMap(id ident.VolumeID, end ident.Seq, m *firstsync.Map) (storedMap, error) {
	name, content := todoName(s.dir.path, id, end), m.Encode(end)
	f, err := durable.Put(s.dir.fs, name, name+newSuffix, func(f vfs.File) error {
		_, err := f.WriteAt(content, 0)
		return err
	})
	if err != nil {
		return storedMap{}, fmt.Errorf("map of the first sync: %w", err)
	}
	return storedMap{unsent: m, sum: xxh3.Hash(content)}, f.Close()
}

// load reads the maps that the checkpoint st lists.
func (s *firstSyncs) load(st *checkpoint.State) (err error) {
	listed := st.Maps
	if st.Unlisted {
		if listed, err = s.findMaps(); err != nil {
			return err
		}
	}

	for _, m := range listed {
		b := s.bases.get(m.Volume)
		if b == nil { // the volume was never created, or is deleted
			continue
		}
		if s.volumes[b.number] == nil {
			s.putLocked(&firstSync{number: b.number, id: b.id, stored: make(map[ident.Seq]storedMap)})
		}
		if s.volumes[b.number].stored[m.End], err = s.loadMap(b, m, st.Unlisted); err != nil {
			return err
		}
	}

	for number, f := range s.volumes {
		// A map for a later point can outlast the others after a completed first sync of a release
		// that lists no maps.
		if f.current = f.stored[f.at(st.Committed.End)]; f.current.done() {
			delete(s.volumes, number)
		}
	}

	return nil
}

// findMaps lists the maps in the directory, for a checkpoint that does not list them.
func (s *firstSyncs) findMaps() (found []checkpoint.Map, err error) {
	names, err := s.dir.fs.List(s.dir.path)
	if err != nil {
		return nil, fmt.Errorf("map of the first sync: %w", err)
	}

	for _, b := range s.bases.all() {
		for _, name := range names {
			rest, ok := strings.CutPrefix(name, todoPrefix+b.id.String()+"-")
			number, whole := strings.CutSuffix(rest, todoSuffix)
			if end, err := strconv.ParseUint(number, 10, 64); ok && whole && err == nil {
				found = append(found, checkpoint.Map{Volume: b.number, End: ident.Seq(end)})
			}
		}
	}

	return found, nil
}

// loadMap reads the map that listed describes. If anySum is true, listed.Sum is unknown.
func (s *firstSyncs) loadMap(b *base, listed checkpoint.Map, anySum bool) (storedMap, error) {
	name := todoName(s.dir.path, b.id, listed.End)
	content, err := readWholeFile(s.dir.fs, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !unreadable(err) {
		return storedMap{}, fmt.Errorf("%s: %w", name, err)
	}

	if sum := xxh3.Hash(content); err == nil && (anySum || sum == listed.Sum) {
		m, end, err := firstsync.Decode(content)
		if errors.Is(err, errkind.Version) {
			return storedMap{}, fmt.Errorf("%s: %w", name, err)
		}
		if err == nil && end == listed.End {
			return storedMap{unsent: m, sum: sum}, nil
		}
	}

	size, err := b.file.Size()
	if err != nil {
		return storedMap{}, fmt.Errorf("base: %w", err)
	}

	all, err := firstTodo(b.allocation(), max(cmp.Or(b.size.Load(), size), leaf.BlockSize))
	if err != nil {
		return storedMap{}, fmt.Errorf("base: %w", err)
	}

	s.dir.damage.repaired(name, "the volume is compared with the provider to find the blocks that are not sent yet")
	return storedMap{unsent: all, sum: listed.Sum, lost: true}, nil
}

func readWholeFile(fs vfs.FS, name string) ([]byte, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, size)
	return b, readFull(f, b, 0)
}

// storePieces makes durable the maps that apply once e is committed, and the leaves that were
// computed for e's pieces.
func (s *firstSyncs) storePieces(e *Epoch) error {
	for number, p := range e.pieces {
		if err := s.bases.get(number).syncLeaves(); err != nil {
			return latchSync(s.log, err) // the failed sync may also have lost the destager's entries
		}
		stored, err := s.storeMap(p.sync.id, e.end, p.next)
		if err != nil {
			return err
		}
		s.Lock()
		p.sync.stored[e.end] = stored
		s.Unlock()
	}

	return nil
}

// advance switches to the maps of the committed point that ends at end, and removes the files that
// the checkpoint no longer lists.
func (s *firstSyncs) advance(end ident.Seq) {
	var unlisted []string
	defer func() { s.remove(unlisted) }()

	s.Lock()
	defer s.Unlock()

	for number, f := range s.volumes {
		now := f.at(end)
		if f.current = f.stored[now]; f.current.done() {
			delete(s.volumes, number)
			s.logger.Info("the provider has all of the volume", "volume", f.id)
		}

		f.estimate.keep(f.current.unsent)
		for stored := range f.stored {
			if stored < now || f.current.done() {
				unlisted = append(unlisted, todoName(s.dir.path, f.id, stored))
				delete(f.stored, stored)
			}
		}
	}
}

// forget drops the first sync of a deleted volume.
func (s *firstSyncs) forget(b *base) {
	var unlisted []string
	defer func() { s.remove(unlisted) }()

	s.Lock()
	defer s.Unlock()

	f := s.volumes[b.number]
	if f == nil {
		return
	}

	delete(s.volumes, b.number)
	for end := range f.stored {
		unlisted = append(unlisted, todoName(s.dir.path, f.id, end))
	}
}

// remove removes files of maps. It is called without the lock, so that the status does not wait for
// the disk. A file that cannot be removed is removed when the group is next opened.
func (s *firstSyncs) remove(names []string) {
	for _, name := range names {
		_ = s.dir.fs.Remove(name)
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
		p.sync.estimate.measure(p, took*float64(p.bytes)/float64(total))
	}

	s.budget = int64(float64(total) / took * pieceTime.Seconds())
}

// FirstSync is the progress of sending a volume's initial content to the provider.
type FirstSync struct {
	Total int64   // bytes to send when the first sync began
	Left  int64   // bytes still to send
	Rate  float64 // recent rate in bytes per second; 0 until it is measured

	ZeroShare   float64 // estimated share of empty space in Left
	SecondsLeft float64 // estimate in which empty space counts only with the time to read it; 0 while it is unknown
}

// FirstSync returns the progress of the volume's first sync, or false if the provider has all of
// its initial content. It is safe for concurrent use.
func (v *Volume) FirstSync() (FirstSync, bool) {
	s := v.group.firstSyncs
	s.Lock()
	defer s.Unlock()

	f := s.volumes[v.number]
	if f == nil {
		return FirstSync{}, false
	}

	left := f.current.unsent.Bytes()
	return FirstSync{
		Total:       f.current.unsent.Total(),
		Left:        left,
		Rate:        f.rate,
		ZeroShare:   f.estimate.zeroShare,
		SecondsLeft: f.estimate.secondsLeft(left),
	}, true
}
