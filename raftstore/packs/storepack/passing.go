package storepack

import (
	"slices"

	"github.com/weirstor/weir/raftstore/packs/durable"
)

// Packs that are written in bulk only pass through the page cache. Else a first sync would push all else out of it, and new pages cost
// several times the processor time of used ones.

// passingPacks is how many of them stay there, for standby disks to read: several epochs of a burst.
const passingPacks = 48

// wroteBulk notes that pack no has got frames in bulk.
func (s *Store) wroteBulk(no uint32) { s.pass(no, func(i *info) bool { return i.passes == 0 }) }

// opened notes that pack no is about to be read. A disk that has fallen behind reads what was dropped, which then passes a second time.
func (s *Store) opened(no uint32) {
	s.pass(no, func(i *info) bool { return i.passes == 1 && !slices.Contains(s.passing, no) })
}

// pass makes no the newest of the packs that pass, if it is due, and drops the oldest.
func (s *Store) pass(no uint32, due func(*info) bool) {
	var old uint32
	s.mu.Lock()
	if i := s.packs[no]; i != nil && due(i) {
		i.passes++
		s.passing = append(s.passing, no)
	}
	if len(s.passing) > passingPacks {
		old, s.passing = s.passing[0], s.passing[1:]
	}
	s.mu.Unlock()
	if old == 0 {
		return
	}
	if f, err := s.opt.FS.Open(s.path(old)); err == nil { // else it was deleted
		durable.Drop(f)
		_ = f.Close() // read only
	}
}
