package packs

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/replicate/pack"
)

// load finds the existing packs and makes sure that they are on stable storage, because Put treats
// an existing pack as durable. A pack in its own file was synced before it was renamed into place,
// so only the directories need a sync, however many packs there are.
func (s *Store) load() error {
	if err := durable.SyncDir(s.opt.FS, s.dir); err != nil {
		return err
	}

	folders, err := s.opt.FS.List(s.dir)
	if err != nil {
		return err
	}

	for _, folder := range folders {
		if _, err := strconv.ParseUint(folder, 16, 8); err != nil || len(folder) != 2 {
			continue
		}
		if err := durable.SyncDir(s.opt.FS, s.path(folder)); err != nil {
			return err
		}

		s.made.Store(s.path(folder), nil)
		names, err := s.opt.FS.List(s.path(folder))
		if err != nil {
			return err
		}

		for _, name := range names {
			if err := s.loadFile(folder, name); err != nil {
				return err
			}
		}
	}

	return s.loadLanding()
}

func (s *Store) loadFile(folder, name string) error {
	bare, encrypted := strings.CutSuffix(name, encryptedSuffix)
	id, err := pack.ParseID(bare)
	if err != nil {
		s.opt.Logger.Warn("pack store: ignoring a file that is not a pack", "file", s.path(folder, name))
		return nil
	}

	info, err := s.opt.FS.Stat(s.path(folder, name))
	if err != nil {
		return err
	}

	e := entry{size: uint32(min(info.Size(), pack.MaxBytes+keys.Overhead+1)), encrypted: encrypted}
	e.damaged = e.plain() > pack.MaxBytes || e.plain() < pack.ShortHeadBytes
	if old, had := s.have[id]; had && (e.damaged || !old.damaged && old.encrypted) {
		return nil // a crash left both forms; the encrypted one is newer
	}

	s.bytes += int64(e.size) - int64(s.have[id].size)
	s.have[id] = e
	return nil
}

// loadLanding reads the landing log. Existing segments are never appended to.
func (s *Store) loadLanding() error {
	l := s.landing
	err := durable.RereadStore(l.fs, l.dir, func(name string) bool {
		_, ok := parseSegmentName(name, segmentSuffix)
		return ok
	})
	if err != nil {
		return err
	}

	names, err := l.fs.List(l.dir)
	if err != nil {
		return err
	}

	slices.Sort(names)

	var found []*loaded
	for _, name := range names {
		if no, ok := parseSegmentName(name, newSuffix); ok {
			l.next = max(l.next, no+1)
			if err := l.keepSpare(l.path(no, newSuffix)); err != nil {
				return err
			}
		}

		no, ok := parseSegmentName(name, segmentSuffix)
		if !ok {
			continue
		}

		l.next = max(l.next, no+1)
		g, err := l.read(no)
		if errors.Is(err, errSegment) {
			s.opt.Logger.Error("pack store: a segment is damaged, and this node has lost its packs", "file", l.path(no, segmentSuffix), "err", err)
			continue
		}

		if err != nil {
			return err
		}

		found = append(found, g)
		l.segments[no] = g.segment
	}

	s.replay(found)
	return nil
}

// loaded is a segment together with the result of scanning it.
type loaded struct {
	*segment
	head    segmentHead
	records []record
	gaps    []gap
	synced  uint32
}

func (l *landing) keepSpare(name string) error {
	if len(l.spares) < sparesMax {
		l.spares, l.renamed = append(l.spares, name), true
		return nil
	}
	return durable.Remove(l.fs, name)
}

// read reads a segment. The header was durable before the file got its name, so an invalid header
// means damage.
func (l *landing) read(no uint32) (*loaded, error) {
	f, err := l.fs.OpenReadWrite(l.path(no, segmentSuffix), durable.Category)
	if err != nil {
		return nil, err
	}
	g, err := readSegment(f, no)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("segment %d of the landing log: %w", no, err), f.Close())
	}
	g.segment = &segment{no: no, f: f}
	return g, nil
}

func readSegment(f io.ReaderAt, no uint32) (*loaded, error) {
	b, err := readAroundBadSectors(f)
	if err != nil {
		return nil, err
	}
	g := &loaded{}
	if g.head, err = parseSegmentHead(b, no); err != nil {
		return nil, err
	}
	g.records, g.gaps, g.synced = scan(b, g.head)
	return g, nil
}

// badPagesMax is the most unreadable pages of a segment that count as bad sectors. More suggest
// that the disk is offline.
const badPagesMax = 64

// readAroundBadSectors reads a whole segment, with zeroes in place of unreadable pages. Only the
// packs in those pages are then lost.
func readAroundBadSectors(f io.ReaderAt) ([]byte, error) {
	const pageBytes = 4096
	b, err := io.ReadAll(io.NewSectionReader(f, 0, segmentBytesMax))
	if !errors.Is(err, syscall.EIO) {
		return b, err
	}

	b = nil
	for bad := 0; len(b) < segmentBytesMax; {
		page := make([]byte, pageBytes)
		switch n, err := f.ReadAt(page, int64(len(b))); {
		case errors.Is(err, io.EOF):
			return append(b, page[:n]...), nil
		case errors.Is(err, syscall.EIO) && bad < badPagesMax:
			bad++
			clear(page)
		case err != nil:
			return nil, err
		}
		b = append(b, page...)
	}

	return b, nil
}

// replay registers the packs in the log in the order in which they were written, and recycles
// segments without live packs.
func (s *Store) replay(found []*loaded) {
	ends := map[uint32]uint32{}
	for _, g := range found {
		ends[g.head.before] = g.head.beforeEnd
	}

	for _, g := range found {
		g.synced = max(g.synced, ends[g.no])
		s.tellDamage(g)
		for _, r := range g.records {
			s.replayRecord(g, r)
		}
	}

	var dead []*segment
	s.landing.mu.Lock()
	for _, g := range found {
		g.finished = true // set only now, so that no segment is retired before all records are counted
		if s.landing.deadLocked(g.segment) {
			dead = append(dead, g.segment)
		}
	}
	s.landing.mu.Unlock()
	s.landing.retire(dead)
}

func (s *Store) replayRecord(g *loaded, r record) {
	old, had := s.have[r.id]
	if r.kind == recordDeleted {
		if had && old.location.no != 0 {
			s.drop(r.id)
		}
		return
	}

	damaged := !r.whole
	if damaged && (r.at >= g.synced || had && !old.damaged) {
		return // never acknowledged, or an earlier copy is intact
	}

	g.live++
	g.bytes += int64(r.size)

	s.enter(r.id, entry{
		size:      r.size,
		location:  location{g.no, r.at},
		encrypted: r.kind == recordEncrypted,
		damaged:   damaged,
	})
}

// tellDamage logs the unreadable ranges in the part of a segment that was on stable storage.
func (s *Store) tellDamage(g *loaded) {
	end := uint32(segmentHeadBytes)
	for _, r := range g.records {
		end = r.at + uint32(space(int(r.size)))
		if !r.whole && r.at < g.synced {
			s.opt.Logger.Error("pack store: damaged pack", "pack", r.id, "segment", g.no, "offset", r.at)
		}
	}

	if end < g.synced {
		g.gaps = append(g.gaps, gap{end, g.synced})
	}

	for _, p := range g.gaps {
		if p.from < g.synced {
			s.opt.Logger.Error("pack store: segment of the landing log is damaged; packs in it are lost here",
				"segment", g.no, "from", p.from, "to", min(p.to, g.synced))
		}
	}
}
