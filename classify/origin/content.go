package origin

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/classify/fs"
)

// ErrUnreadable is wrapped by the error for a file whose content cannot be reconstructed from its blocks alone.
var ErrUnreadable = errors.New("the content of the file can not be read")

// Content reads one file of a volume that does not change. It is safe for concurrent use only if the View is.
type Content struct {
	ino  *fs.Inode
	view fs.View
	runs []fs.Run
}

// Content returns a reader for the file. The error wraps ErrUnreadable if the file is encrypted, compressed, damaged or
// too fragmented, if it is neither a regular file nor a symbolic link, or if journal entries that were not replayed may
// have changed it.
func (f *FileAt) Content() (*Content, error) {
	if why := unreadable(f.Inode); why != "" {
		return nil, fmt.Errorf("%w: %s", ErrUnreadable, why)
	}
	if why := f.on.Replayed.Cut; why != "" {
		return nil, fmt.Errorf("%w: it may have been changed since: %s; a clone that is mounted shows it", ErrUnreadable, why)
	}
	return newContent(f.Inode, f.on.View), nil
}

func newContent(ino *fs.Inode, view fs.View) *Content {
	c := &Content{ino: ino, view: view, runs: slices.Clone(ino.Runs)}
	slices.SortFunc(c.runs, func(a, b fs.Run) int { return int(min(max(a.File-b.File, -1), 1)) })
	return c
}

// unreadable explains why an inode's content cannot be read from its blocks. It returns "" if it can.
func unreadable(ino *fs.Inode) string {
	switch {
	case ino.Type != fs.File && ino.Type != fs.Symlink:
		return "it is of type " + ino.Type.String()
	case ino.Opaque != "":
		return "it is " + ino.Opaque
	case ino.Partial:
		return "its blocks are not all known: it is damaged, or in too many pieces"
	}
	return ""
}

// Size returns the file's size in bytes.
func (c *Content) Size() int64 { return c.ino.Size }

// ReadAt fills p from offset off of the file. The range must lie within the file. Holes read as zeroes.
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
	end := min(off+int64(len(p)), c.ino.Size-c.ino.Unwritten)
	i, _ := slices.BinarySearchFunc(c.runs, off, func(r fs.Run, off int64) int {
		if r.File+r.Len <= off {
			return -1
		}
		return 1
	})
	for ; i < len(c.runs) && c.runs[i].File < end; i++ {
		r := c.runs[i]
		from, to := max(r.File, off), min(r.File+r.Len, end)
		if from >= to {
			continue
		}
		if err := c.view.ReadAt(p[from-off:to-off], r.Off+from-r.File); err != nil {
			return err
		}
	}
	return nil
}
