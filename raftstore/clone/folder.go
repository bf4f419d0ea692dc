package clone

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
)

// folderName is the file that gives a folder of clones its identity. The IDs of its clones, and so of their pins, begin
// as it does. So a pin whose clone is in another folder, on a disk that is not mounted now, is told from one whose
// clone is gone.
const folderName = "folder.id"

// idPrefixBytes is how much of the folder's identity an ID begins with.
const idPrefixBytes = 8

// loadFolder reads the folder's identity, or gives it one, durably.
func (s *Set) loadFolder() error {
	name := s.opt.Dir + "/" + folderName
	f, err := s.opt.FS.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		s.folder = ident.NewUUID()
		return writeFile(s.opt.FS, name, []byte(s.folder.String()+"\n"))
	}
	if err != nil {
		return err
	}
	b, err := readAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if s.folder, err = ident.ParseUUID(strings.TrimSpace(string(b))); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrDamaged, name, err)
	}
	return nil
}

// newID returns an ID for a clone of this folder.
func (s *Set) newID() ident.UUID {
	id := ident.NewUUID()
	copy(id[:idPrefixBytes], s.folder[:])
	return id
}

// owns reports whether a pin is of a clone that was made in this folder, or ended by this process. Pins of clones from
// before folders had identities are only known by the latter.
func (s *Set) owns(id ident.UUID) bool {
	if [idPrefixBytes]byte(id[:idPrefixBytes]) == [idPrefixBytes]byte(s.folder[:idPrefixBytes]) {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ended[id]
}

// end remembers that the clone does not need its pin any more.
func (s *Set) end(id ident.UUID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended[id] = true
}

// tellStrangers names, once, pins of this machine that belong to no clone of the folder and are kept.
func (s *Set) tellStrangers(ids []ident.UUID) {
	if len(ids) == 0 || s.told {
		return
	}
	s.told = true
	s.opt.Logger.Warn("points are pinned for clones of another folder, which may be on a disk that is not mounted; they are kept",
		"folder", s.opt.Dir, "pins", len(ids), "first", ids[0])
}
