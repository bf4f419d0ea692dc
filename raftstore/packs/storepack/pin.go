package storepack

// Pin keeps a pack from being retired until Unpin. It returns false if the pack is retired or
// missing. An index entry may be pointed to an existing frame only while its pack is pinned.
func (s *Store) Pin(no uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.packs[no]
	if i == nil || i.retired {
		return false
	}
	i.pins++
	return true
}

// Unpin ends a successful Pin.
func (s *Store) Unpin(no uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.packs[no].pins--
}

// Retire reports whether a pack has no references and can never get one again, so that it may be
// deleted. unused says whether the index has no reference to the pack. It is called with the
// store's mutex held.
func (s *Store) Retire(no uint32, unused func() bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	i := s.packs[no]
	if i == nil {
		return unused()
	}
	if i.pins > 0 || i.pending > 0 || !unused() {
		return false
	}

	for t := cold; t < temperatures; t++ {
		if a := s.active[t]; a != nil && a.no == no { // it may never be filled
			_ = s.finishLocked(t) // its content is not needed
		}
	}

	i.retired = i.finished
	return i.retired
}
