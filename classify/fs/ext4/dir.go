package ext4

import (
	"fmt"

	"github.com/weirstor/weir/classify/fs"
)

// maxDirBytes limits the bytes read from one directory.
const maxDirBytes = 256 << 20

// ReadDir implements fs.FileSystem ("Directory Entries"). The inner blocks of a hashed directory
// look like unused entries, so hashed and linear ones are read alike.
func (f *FileSystem) ReadDir(dir *fs.Inode, visit func(name []byte, child uint64) bool) error {
	if dir.Type != fs.Dir {
		return nil
	}
	if n := min(len(dir.Inline), 60); n > 4 && (!f.entries(dir, dir.Inline[4:n], visit) || !f.entries(dir, dir.Inline[n:], visit)) {
		return nil
	}

	block := make([]byte, f.block)
	left := int64(maxDirBytes)
	for _, run := range dir.Runs {
		for at := int64(0); at < run.Len && run.File+at < dir.Size; at += f.block {
			if left -= f.block; left < 0 {
				dir.Partial = true
				return nil
			}
			if err := f.r.ReadAt(block, run.Off+at); err != nil {
				return fmt.Errorf("ext4 directory %d: %w", dir.Number, err)
			}
			if !f.entries(dir, block, visit) {
				return nil
			}
		}
	}

	return nil
}

// entries visits the entries of one block. It returns false if visit does.
func (f *FileSystem) entries(dir *fs.Inode, b []byte, visit func(name []byte, child uint64) bool) bool {
	for len(b) >= 8 {
		length, name := int(le16(b, 4)), int(b[6])
		if f.block > 32<<10 && (length == 0xffff || length == 0) {
			length = len(b)
		}
		if !f.filetype {
			name = int(le16(b, 6))
		}

		if length < 8 || length%4 != 0 || length > len(b) {
			dir.Partial = true
			return true
		}

		switch child := uint64(le32(b, 0)); {
		case child == 0: // unused
		case name == 0 || name > length-8 || child > f.groups*f.inodesPerGroup:
			dir.Partial = true
		case !isDot(b[8:8+name]) && !visit(b[8:8+name], child):
			return false
		}

		b = b[length:]
	}

	return true
}

func isDot(name []byte) bool { return string(name) == "." || string(name) == ".." }
