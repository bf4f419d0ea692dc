package origin

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/weirstor/weir/classify/fs"
)

// maxWalkDepth limits the nesting of directories that Walk enters.
const maxWalkDepth = 1000

// Visitor receives the files of a directory tree.
type Visitor interface {
	// Visit is called for a file that passes Check, and for a directory before its entries. name is the path relative to the top
	// of the tree, which is itself ".". An error that wraps ErrUnreadable goes to Skip, and any other ends the walk.
	Visit(name string, file *FileAt) error
	// Skip reports that the file at path p, or some entries of the directory there, are left out.
	Skip(p string, why error)
}

// Walk visits top and everything below it, depth first and in order of name. It enters the file systems that are mounted below
// top, and does not follow symbolic links. Every file is either visited or reported as skipped.
func (f *Files) Walk(ctx context.Context, top *FileAt, v Visitor) error {
	w := &walker{files: f, visitor: v, entered: map[FileID]bool{}}
	return w.walk(ctx, ".", top, 0)
}

type walker struct {
	files   *Files
	visitor Visitor
	entered map[FileID]bool // directories; a damaged file system can list one several times, or inside itself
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
	w.entered[file.ID()] = true
	err = w.files.children(ctx, file, func(base string, child *FileAt) error {
		return w.walk(ctx, path.Join(name, base), child, depth+1)
	})
	if file.Inode.Partial {
		w.visitor.Skip(file.Path, errors.New("entries are missing: the directory is damaged or too large"))
	}
	if i := slices.IndexFunc(w.files.absent, func(e fstabEntry) bool { return e.dir == file.Path && e.onDisk() }); i >= 0 {
		e := w.files.absent[i]
		w.visitor.Skip(file.Path, fmt.Errorf("the machine mounts %q (%q) here, which is on another volume or cannot be read", e.device, e.kind))
	}
	return err
}

func (w *walker) check(file *FileAt, depth int) error {
	switch {
	case file.Inode == nil:
		return fmt.Errorf("%w: its inode is damaged or not in use", ErrUnreadable)
	case w.entered[file.ID()]:
		return fmt.Errorf("%w: the directory has a second name, so the file system is damaged", ErrUnreadable)
	case depth > maxWalkDepth:
		return fmt.Errorf("%w: it is more than %d directories deep", ErrUnreadable, maxWalkDepth)
	}
	return file.Check()
}

// onDisk reports whether the entry mounts a block device, unlike proc, tmpfs or a network file system.
func (e fstabEntry) onDisk() bool {
	tag, _, _ := strings.Cut(e.device, "=")
	return strings.HasPrefix(e.device, "/dev/") && !strings.Contains(e.kind, "iso9660") || slices.Contains([]string{"UUID", "LABEL", "PARTUUID", "PARTLABEL"}, tag)
}
