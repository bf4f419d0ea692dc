package clone

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
)

// identityFile is the file that holds the identity of a directory of clones. The IDs of the
// directory's clones, and thus of their pins, start with a prefix of that identity. This
// distinguishes the pin of a deleted clone from the pin of a clone in another directory, whose disk
// may currently be unmounted.
const identityFile = "folder.id"

// idPrefixBytes is the length of the prefix that a clone's ID shares with the directory's identity.
const idPrefixBytes = 8

// loadIdentity reads the directory's identity. If the file is missing or damaged, it durably writes
// a new one, which continues the prefix of the newest clone. The clones must be loaded.
func (s *Set) loadIdentity() error {
	name := s.opt.Dir + "/" + identityFile
	b, err := readSmall(s.opt.FS, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrDamaged) {
		return err
	}
	if s.identity, err = ident.ParseUUID(strings.TrimSpace(string(b))); err == nil {
		return nil
	}

	s.identity = ident.NewUUID()
	if len(s.clones) > 0 {
		newest := slices.MaxFunc(s.clones, func(a, b *Clone) int { return a.spec.Created.Compare(b.spec.Created) })
		copy(s.identity[:idPrefixBytes], newest.spec.ID[:])
		s.opt.Logger.Warn("the identity of the clones' directory is missing or damaged; writing it again", "file", name)
	}

	return writeFile(s.opt.FS, name, []byte(s.identity.String()+"\n"))
}

// newID returns a new ID for a clone in this directory.
func (s *Set) newID() ident.UUID {
	id := ident.NewUUID()
	copy(id[:idPrefixBytes], s.identity[:])
	return id
}

// owns reports whether a pin belongs to a clone that was created in this directory, or whose need
// for the pin ended in this process. Only the latter identifies clones whose IDs lack the
// directory's prefix because an older build created them.
func (s *Set) owns(id ident.UUID) bool {
	if [idPrefixBytes]byte(id[:idPrefixBytes]) == [idPrefixBytes]byte(s.identity[:idPrefixBytes]) {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ended[id]
}

// end records that a clone no longer needs its pin.
func (s *Set) end(id ident.UUID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended[id] = true
}

// warnForeignPins logs a single warning about pins of this machine that are kept although they
// belong to no clone in this directory.
func (s *Set) warnForeignPins(ids []ident.UUID) {
	if len(ids) == 0 || s.warned {
		return
	}
	s.warned = true
	s.opt.Logger.Warn("points are pinned for clones of another directory, which may be on a disk that is not mounted; they are kept",
		"folder", s.opt.Dir, "pins", len(ids), "first", ids[0])
}
