package origin

import (
	"errors"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/classify/fs"
)

// ComparedBytesMax is the size of the largest file whose Version depends on its content.
const ComparedBytesMax = 1 << 20

// Version tells the states of a path at different times apart. Versions can be compared with ==.
//
// The content of a file can reach the disk many seconds before its modification time does, so the
// inode counts only if the content is too large or cannot be read.
type Version struct {
	Type fs.Type
	Size int64 // in bytes; for a directory, the number of its entries

	content    uint64 // hash of a file's bytes, a link's target, or a directory's entries
	inode      uint64
	generation uint64
	modifiedNs int64
}

// Version returns the version of the file. That of a directory depends only on its own entries, and
// not on the content of its files and subdirectories.
func (f *FileAt) Version() (Version, error) {
	v := Version{Type: f.Inode.Type, Size: f.Inode.Size}
	var err error

	switch {
	case v.Type == fs.Dir:
		v.Size = 0
		err = f.on.ReadDir(f.Inode, func(name []byte, child uint64) bool {
			v.Size++
			v.content += xxh3.HashSeed(name, child) // a sum does not depend on the order
			return true
		})
		return v, err

	case v.Type == fs.Symlink:
		var target string
		target, err = f.Readlink()
		v.content = xxh3.HashString(target)
		if !errors.Is(err, ErrUnreadable) {
			return v, err
		}

	case v.Type == fs.File && v.Size >= 0 && v.Size <= ComparedBytesMax && unreadable(f.Inode) == "":
		content := make([]byte, v.Size)
		err = newContent(f.Inode, f.on.View).ReadAt(content, 0)
		v.content = xxh3.Hash(content)
		return v, err
	}

	v.inode = f.Inode.Number
	v.generation = f.Inode.Generation
	v.modifiedNs = f.Inode.Modified.UnixNano()
	return v, nil
}
