package origin

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target/ranges"
)

// hashedBytesMax is the size of the largest file whose Version depends on its content.
const hashedBytesMax = 1 << 20

// Version tells the states of a path at different times apart. Versions can be compared with ==.
//
// The content of a file can reach the disk many seconds before its modification time does, and programs
// can set that time. So the inode counts only if the content cannot be read.
type Version struct {
	Type fs.Type
	Size int64 // in bytes; for a directory, the number of its entries

	content    [sha256.Size]byte // hash of a small file's bytes, a large file's runs, a link's target, or a directory's entries
	inode      uint64
	generation uint64
	modifiedNs int64
}

// Version returns the version of the file. That of a directory depends only on its own entries, and
// not on the content of its files and subdirectories.
//
// A large file is not read. Two states with the same version then have the same content only if the
// volume has the same bytes in the ranges unhashed, which count as in Runs.
func (f *FileAt) Version() (v Version, unhashed ranges.Set, err error) {
	v = Version{Type: f.Inode.Type, Size: f.Inode.Size}
	isReadableFile := v.Type == fs.File && v.Size >= 0 && unreadable(f.Inode) == ""

	switch {
	case v.Type == fs.Dir:
		hash, count, err := f.hashEntries()
		v.content = hash
		v.Size = count
		return v, nil, err

	case v.Type == fs.Symlink:
		var target string
		target, err = f.Readlink()
		v.content = sha256.Sum256([]byte(target))
		if !errors.Is(err, ErrUnreadable) {
			return v, nil, err
		}

	case isReadableFile && v.Size <= hashedBytesMax:
		content := make([]byte, v.Size)
		err = newContent(f.Inode, f.on.View).ReadAt(content, 0)
		v.content = sha256.Sum256(content)
		return v, nil, err

	case isReadableFile:
		v.content, unhashed = f.hashRuns()
		return v, unhashed, nil
	}

	v.inode = f.Inode.Number
	v.generation = f.Inode.Generation
	v.modifiedNs = f.Inode.Modified.UnixNano()
	return v, nil, nil
}

// hashEntries returns a hash of a directory's entries that does not depend on their order, and
// their number.
func (f *FileAt) hashEntries() (hash [sha256.Size]byte, count int64, err error) {
	var entries [][]byte
	err = f.on.ReadDir(f.Inode, func(name []byte, child uint64) bool {
		entry := binary.AppendUvarint(nil, uint64(len(name)))
		entries = append(entries, binary.AppendUvarint(append(entry, name...), child))
		return true
	})

	slices.SortFunc(entries, bytes.Compare)
	return sha256.Sum256(slices.Concat(entries...)), int64(len(entries)), err
}

// hashRuns returns a hash of where the file's content lies, and those ranges of the volume. The hash
// does not depend on how the file system has divided adjacent runs.
func (f *FileAt) hashRuns() (hash [sha256.Size]byte, places ranges.Set) {
	var encoded []byte
	var previous fs.Run
	for _, r := range f.Runs() {
		r.Len = min(r.Len, f.Inode.Size-f.Inode.Unwritten-r.File)
		if r.Len <= 0 {
			continue
		}

		continues := r.Off == previous.Off+previous.Len && r.File == previous.File+previous.Len
		if !continues {
			encoded = binary.AppendVarint(encoded, previous.Off+previous.Len)
			encoded = binary.AppendVarint(encoded, r.Off)
			encoded = binary.AppendVarint(encoded, r.File)
		}

		places.Add(r.Off, r.Len)
		previous = r
	}
	return sha256.Sum256(binary.AppendVarint(encoded, previous.Off+previous.Len)), places
}
