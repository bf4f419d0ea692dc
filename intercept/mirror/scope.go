package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/weirstor/weir/intercept/vfs"
)

// scope is the set of mirrored paths. Within this package, a variable named rel holds a clean path
// relative to the root.
type scope struct {
	root    string
	isLocal func(rel string) bool // may be nil
}

func (s scope) join(rel string) string { return filepath.Join(s.root, rel) }

// mirrored reports whether rel is a clean path at or below the root, and neither it nor a directory
// above it is local.
func (s scope) mirrored(rel string) bool {
	if !filepath.IsLocal(rel) || filepath.Clean(rel) != rel || strings.ContainsRune(rel, 0) {
		return false
	}
	for ; rel != "."; rel = filepath.Dir(rel) {
		if rel == "lost+found" || s.isLocal != nil && s.isLocal(rel) {
			return false
		}
	}
	return true
}

// within reports whether rel is dir or lies below it.
func within(rel, dir string) bool {
	rest, found := strings.CutPrefix(rel, dir)
	return dir == "." || found && (rest == "" || rest[0] == '/')
}

// kind is the type of a directory entry. The values appear in the reply to a list request.
type kind byte

const (
	kindFile  kind = 'f'
	kindDir   kind = 'd'
	kindLink  kind = 'l'
	kindOther kind = 'o' // a socket, a FIFO or a device
)

// entry is a mirrored path.
type entry struct {
	rel       string
	kind      kind
	size      int64
	allocated int64 // bytes; 0 if unknown
}

// walk returns the mirrored paths below the root, each directory before its entries. It skips paths
// that disappear meanwhile.
func (s scope) walk(store Store) ([]entry, error) {
	var entries []entry
	var visit func(dir string, names []string) error
	visit = func(dir string, names []string) error {
		slices.Sort(names)

		for _, name := range names {
			rel := filepath.Join(dir, name)
			if !s.mirrored(rel) {
				continue
			}

			e, children, err := s.inspect(store, rel)
			if isGone(err) {
				continue
			} else if err != nil {
				return err
			}

			entries = append(entries, e)
			if err := visit(rel, children); err != nil {
				return err
			}
		}

		return nil
	}

	names, err := store.List(s.root)
	if err == nil {
		err = visit(".", names)
	}
	return entries, err
}

// isGone reports whether err means that a path no longer names the file or directory that it named
// before.
func isGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.EISDIR)
}

// inspect returns the entry for rel and, for a directory, the names in it.
func (s scope) inspect(store Store, rel string) (e entry, names []string, err error) {
	info, err := store.Stat(s.join(rel))
	if err != nil {
		return entry{}, nil, err
	}

	e = entry{rel: rel, kind: kindOther}
	switch info.Mode().Type() {
	case 0:
		e.kind, e.size = kindFile, info.Size()
		if st, ok := info.Sys().(*syscall.Stat_t); ok {
			e.allocated = st.Blocks * 512
		}
	case fs.ModeSymlink:
		e.kind = kindLink
	case fs.ModeDir:
		e.kind = kindDir
		names, err = store.List(s.join(rel))
	}

	return e, names, err
}

// walkPrimary is walk for the primary's directory. It leaves out special files, and refuses
// symbolic links.
func (s scope) walkPrimary(store Store) ([]entry, error) {
	entries, err := s.walk(store)
	if err != nil {
		return nil, fmt.Errorf("list the data directory: %w", err)
	}
	if i := slices.IndexFunc(entries, func(e entry) bool { return e.kind == kindLink }); i >= 0 {
		return nil, fmt.Errorf("%s is a symbolic link, which %w", s.join(entries[i].rel), ErrUnsupported)
	}
	return slices.DeleteFunc(entries, func(e entry) bool { return e.kind == kindOther }), nil
}

// Usage returns the disk space that the mirrored files below root occupy, in bytes. local is as in
// Options.
func Usage(fsys vfs.FS, root string, local func(rel string) bool) (int64, error) {
	entries, err := scope{root, local}.walk(fsys)
	var sum int64
	for _, e := range entries {
		sum += e.allocated
	}
	return sum, err
}

// appendEntry encodes the kind and path of e for the reply to a list request.
func appendEntry(b []byte, e entry) []byte {
	return append(append(append(b, byte(e.kind)), e.rel...), 0)
}

// parseListing decodes the reply to a list request.
func parseListing(listing string) ([]entry, error) {
	var entries []entry
	for listing != "" {
		item, rest, ended := strings.Cut(listing, "\x00")
		if !ended || len(item) < 2 || !slices.Contains([]kind{kindFile, kindDir, kindLink, kindOther}, kind(item[0])) ||
			item[1:] == "." || !(scope{}).mirrored(item[1:]) {
			return nil, fmt.Errorf("%w: entry %.100q in a list of files", ErrProtocol, item)
		}
		entries, listing = append(entries, entry{rel: item[1:], kind: kind(item[0])}), rest
	}
	return entries, nil
}
