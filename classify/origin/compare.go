package origin

import (
	"cmp"
	"context"
	"slices"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/fs"
)

// Change is the way in which a file changed.
type Change string

// The kinds of change. A file that was both renamed and written to is Renamed, and its changed
// bytes are still counted.
const (
	Created  Change = "created"
	Deleted  Change = "deleted"
	Renamed  Change = "renamed"  // its set of names changed
	Modified Change = "modified" // its content changed
	Metadata Change = "metadata" // only its inode changed: times, owner, mode or attributes
)

// FileChange is a file that differs between two moments.
type FileChange struct {
	Change  Change
	Path    string // the new path, or the last path of a deleted file
	OldPath string // if renamed
	Type    fs.Type
	Number  uint64
	Size    int64
	OldSize int64
	Bytes   [classify.NumClasses]int64 // changed bytes of the file's new content, by class
}

// Sum returns the number of changed bytes in all classes.
func (c FileChange) Sum() int64 {
	n := int64(0)
	for _, b := range c.Bytes {
		n += b
	}
	return n
}

// Difference is the result of Compare.
type Difference struct {
	Files     []FileChange         // sorted by changed bytes, largest first
	Elsewhere [fs.NumRegions]int64 // changed bytes outside file content, by region kind
	Complete  bool
}

// ClassedRange is a changed range of the volume with the class of the change.
type ClassedRange struct {
	Off, Len int64
	Class    classify.Class
}

// Compare reports the files that differ between two moments of a volume. changed must list all
// ranges that differ, in address order. Files are matched by inode number and generation.
func Compare(ctx context.Context, old, new *Tree, changed []ClassedRange) (*Difference, error) {
	c := comparison{old: old, new: new, bytes: map[*File]*[classify.NumClasses]int64{}}
	d := &Difference{Complete: old.Complete && new.Complete}
	for _, r := range changed {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		new.SplitByOrigin(r.Off, r.Len, func(o Origin, _, n int64) { c.count(d, o, n, r.Class) })
	}

	for _, s := range new.systems {
		c.system(d, old.matchingSystem(s), s)
	}

	for _, s := range old.systems {
		if new.matchingSystem(s) == nil {
			c.system(d, s, nil)
		}
	}

	slices.SortFunc(d.Files, func(a, b FileChange) int {
		return cmp.Or(cmp.Compare(b.Sum(), a.Sum()), cmp.Compare(a.Path, b.Path))
	})

	return d, nil
}

// matchingSystem returns the tree's file system with the same label and kind as s, or nil.
func (t *Tree) matchingSystem(s *system) *system {
	for _, o := range t.systems {
		if o.label == s.label && o.kind == s.kind {
			return o
		}
	}
	return nil
}

// comparison is the state of one Compare.
type comparison struct {
	old, new *Tree
	bytes    map[*File]*[classify.NumClasses]int64
}

// count attributes n changed bytes to their file, or to d.Elsewhere if they are not file content.
func (c *comparison) count(d *Difference, o Origin, n int64, class classify.Class) {
	if o.File == nil || o.Off < 0 || o.File.Type == fs.Dir {
		d.Elsewhere[o.Kind] += n
		return
	}
	b := c.bytes[o.File]
	if b == nil {
		b = new([classify.NumClasses]int64)
		c.bytes[o.File] = b
	}
	b[class] += n
}

// system compares one file system at both moments; one of them may be nil.
func (c *comparison) system(d *Difference, old, new *system) {
	if new != nil {
		for number, f := range new.files {
			var before *File
			if old != nil {
				before = old.files[number]
			}

			if before != nil && before.Generation != f.Generation {
				d.Files = append(d.Files, deleted(before))
				before = nil
			}

			if ch, ok := c.file(before, f); ok {
				ch.Path = f.Path()
				d.Files = append(d.Files, ch)
			}
		}
	}

	if old == nil {
		return
	}

	for number, f := range old.files {
		if new == nil || new.files[number] == nil {
			d.Files = append(d.Files, deleted(f))
		}
	}
}

func deleted(f *File) FileChange {
	return FileChange{Change: Deleted, Path: f.Path(), Type: f.Type, Number: f.Number, OldSize: f.Size}
}

// file compares f with its earlier state, which is nil for a new file. It returns false if nothing
// differs.
func (c *comparison) file(before, f *File) (FileChange, bool) {
	out := FileChange{Type: f.Type, Number: f.Number, Size: f.Size}
	if b := c.bytes[f]; b != nil {
		out.Bytes = *b
	}

	if before == nil {
		out.Change = Created
		return out, true
	}

	out.OldSize = before.Size

	switch {
	case !sameNames(before, f):
		out.Change, out.OldPath = Renamed, before.Path()
	case f.Type != fs.Dir && (c.bytes[f] != nil || before.Size != f.Size || before.layout != f.layout):
		out.Change = Modified
	case before.digest != f.digest:
		out.Change = Metadata
	default:
		return out, false
	}

	return out, true
}

// sameNames reports whether two files have the same entries in the same directories. A file below a
// directory that was renamed keeps its own names: only the directory is reported.
func sameNames(a, b *File) bool {
	if len(a.names) != len(b.names) {
		return false
	}
	for _, n := range a.names {
		if !slices.Contains(b.names, n) {
			return false
		}
	}
	return true
}
