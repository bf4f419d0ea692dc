package origin

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/weirstor/weir/classify/fs"
)

// maxWalkDepth limits the nesting of directories that Walk enters.
const maxWalkDepth = 1000

// Visitor receives the files of a directory tree.
type Visitor interface {
	// Visit is called for a file that passes Check, and for a directory before its entries. name is
	// the path relative to the top of the tree, which is itself ".". An error that wraps
	// ErrUnreadable goes to Skip, and any other ends the walk.
	Visit(name string, file *FileAt) error
	// Skip reports that the file at path p, or some entries of the directory there, are left out.
	Skip(p string, why error)
}

// Walk visits top and everything below it, depth first and in order of name. It enters the file
// systems that are mounted below top, and does not follow symbolic links. Every file is either
// visited or reported as skipped.
func (f *Files) Walk(ctx context.Context, top *FileAt, v Visitor) error {
	w := &walker{files: f, visitor: v, entered: map[mountedDir]bool{}}
	return w.walk(ctx, ".", top, 0)
}

type walker struct {
	files   *Files
	visitor Visitor
	entered map[mountedDir]bool // directories; a damaged file system can list one several times, or inside itself
}

// mountedDir identifies a directory in one mount. A bind mount shows the same directory a second
// time.
type mountedDir struct {
	mount *mount
	inode uint64
}

func (w *walker) walk(ctx context.Context, name string, file *FileAt, depth int) error {
	err := w.check(file, depth)
	if err == nil {
		err = w.visitor.Visit(name, file)
	}

	if errors.Is(err, ErrUnreadable) {
		w.visitor.Skip(file.Path, err)
		return nil
	}

	if err != nil || file.Inode.Type != fs.Dir {
		return err
	}

	if m := w.files.mounts[file.Path]; m != nil && m.unresolved != nil {
		if m.unresolved.entry.holdsData() {
			w.visitor.Skip(file.Path, m.unresolved)
		}
		return nil
	}

	w.entered[mountedDir{file.mount, file.Inode.Number}] = true
	err = w.files.children(ctx, file, func(base string, child *FileAt) error {
		return w.walk(ctx, path.Join(name, base), child, depth+1)
	})

	if file.Inode.Partial {
		w.visitor.Skip(file.Path, errors.New("entries are missing: the directory is damaged or too large"))
	}
	return err
}

func (w *walker) check(file *FileAt, depth int) error {
	switch m := w.files.mounts[file.Path]; {
	case file.Inode == nil:
		return fmt.Errorf("%w: its inode is damaged or not in use", ErrUnreadable)
	case w.entered[mountedDir{file.mount, file.Inode.Number}]:
		return fmt.Errorf("%w: the directory has a second name, so the file system is damaged", ErrUnreadable)
	case m != nil && m.unresolved != nil && file.Inode.Type != fs.Dir:
		return fmt.Errorf("%w: %w", ErrUnreadable, m.unresolved)
	case depth > maxWalkDepth:
		return fmt.Errorf("%w: it is more than %d directories deep", ErrUnreadable, maxWalkDepth)
	}
	return file.Check()
}
