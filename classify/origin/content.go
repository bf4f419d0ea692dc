package origin

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

var (
	// ErrUnreadable is wrapped by the error for a file that cannot be reconstructed from the blocks
	// of its volume.
	ErrUnreadable = errors.New("cannot be read")
	// ErrJournal is wrapped, in addition, if Files.IgnoreJournal would allow the read.
	ErrJournal = errors.New("the file system may have newer changes")
)

// Content reads one file of a volume that does not change. It is safe for concurrent use only if
// the View is.
type Content struct {
	ino  *fs.Inode
	view fs.View
	runs []fs.Run
}

// Check returns an error that wraps ErrUnreadable if the file is encrypted, compressed, damaged or
// too fragmented, or if journal entries that were not replayed may have changed it. A damaged
// directory passes, because its other entries can be read.
func (f *FileAt) Check() error {
	if why := unreadable(f.Inode); why != "" && (f.Inode.Type != fs.Dir || f.Inode.Opaque != "") {
		return fmt.Errorf("%w: %s", ErrUnreadable, why)
	}
	if why := f.on.Replayed.Cut; why != "" && !f.ignoreJournal {
		return fmt.Errorf("%w: %w: %s", ErrUnreadable, ErrJournal, why)
	}
	return nil
}

// Content returns a reader for a regular file that passes Check. Otherwise the error wraps
// ErrUnreadable.
func (f *FileAt) Content() (*Content, error) {
	if f.Inode.Type != fs.File {
		return nil, fmt.Errorf("%w: it is of type %s", ErrUnreadable, f.Inode.Type)
	}
	if err := f.Check(); err != nil {
		return nil, err
	}
	return newContent(f.Inode, f.on.View), nil
}

// Readlink returns the target of a symbolic link. The error wraps ErrUnreadable if the link is
// encrypted or damaged.
func (f *FileAt) Readlink() (string, error) {
	if why := unreadable(f.Inode); why != "" {
		return "", fmt.Errorf("%w: %s", ErrUnreadable, why)
	}
	target, err := f.on.Readlink(f.Inode)
	if err == nil && strings.Contains(target, "\x00") {
		err = fs.ErrDamaged
	}
	return target, unreadableIfDamaged(err)
}

// Xattrs returns the file's extended attributes. The error wraps ErrUnreadable if they are damaged.
func (f *FileAt) Xattrs() ([]fs.Xattr, error) {
	list, err := f.on.Xattrs(f.Inode)
	if err == nil && slices.ContainsFunc(list, func(a fs.Xattr) bool { return strings.Contains(a.Name, "\x00") }) {
		list, err = nil, fs.ErrDamaged
	}
	return list, unreadableIfDamaged(err)
}

func unreadableIfDamaged(err error) error {
	if errors.Is(err, fs.ErrDamaged) {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return err
}

func newContent(ino *fs.Inode, view fs.View) *Content {
	c := &Content{ino: ino, view: view, runs: slices.Clone(ino.Runs)}
	slices.SortFunc(c.runs, func(a, b fs.Run) int { return int(min(max(a.File-b.File, -1), 1)) })
	return c
}

// unreadable explains why an inode's content cannot be read from its blocks. It returns "" if it
// can.
func unreadable(ino *fs.Inode) string {
	switch {
	case ino.Opaque != "":
		return "it is " + ino.Opaque
	case ino.Partial:
		return "it is damaged, or has too many extents"
	}
	return ""
}

// Size returns the file's size in bytes.
func (c *Content) Size() int64 { return c.ino.Size }

// DataRanges returns the ranges of the file that are not holes.
func (c *Content) DataRanges() ranges.Set {
	if c.ino.Inline != nil {
		return ranges.Union([]target.Range{{Len: c.ino.Size}})
	}
	var places []target.Range
	for _, r := range c.runs {
		places = append(places, target.Range{Off: r.File, Len: r.Len})
	}
	return ranges.Union(places).Within(0, c.ino.Size-c.ino.Unwritten)
}

// ReadAt fills p from offset off of the file. The range must lie within the file. Holes read as
// zeroes.
func (c *Content) ReadAt(p []byte, off int64) error {
	if off < 0 || int64(len(p)) > c.ino.Size-off {
		return fmt.Errorf("%d bytes at %d of a file of %d", len(p), off, c.ino.Size)
	}

	clear(p)
	if c.ino.Inline != nil {
		if off < int64(len(c.ino.Inline)) {
			copy(p, c.ino.Inline[off:])
		}
		return nil
	}

	written := min(int64(len(p)), max(c.ino.Size-c.ino.Unwritten-off, 0))
	_, err := fs.ReadRuns(c.view, c.runs, p[:written], off)
	return err
}
