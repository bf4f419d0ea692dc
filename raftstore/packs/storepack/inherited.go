package storepack

import (
	"slices"
)

// byteCount is the size of a store's packs and reference files.
type byteCount struct {
	total         int64
	inherited     int64 // of the packs up to lastInherited
	lastInherited uint32
}

func (c *byteCount) add(no uint32, n int64) {
	c.total += n
	if no <= c.lastInherited {
		c.inherited += n
	}
}

// SetInherited declares the packs up to the number last as inherited from the time before the node
// had a bucket.
func (s *Store) SetInherited(last uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next, s.bytes = max(s.next, last+1), byteCount{lastInherited: last}
	for no, i := range s.packs {
		s.bytes.add(no, i.bytes)
	}
	for no, size := range s.references {
		s.bytes.add(no, size)
	}
}

// Inherited returns the number that SetInherited was given, and the size of the remaining packs up
// to it.
func (s *Store) Inherited() (last uint32, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes.lastInherited, s.bytes.inherited
}

// Recent returns the packs that are not inherited, in ascending order.
func (s *Store) Recent() (packs []uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for no := range s.packs {
		if no > s.bytes.lastInherited {
			packs = append(packs, no)
		}
	}
	slices.Sort(packs)
	return packs
}
