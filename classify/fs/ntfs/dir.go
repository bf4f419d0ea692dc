package ntfs

import (
	"fmt"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/weirstor/weir/classify/fs"
)

const (
	namespaceDOS = 2 // the 8.3 alias of a long name
	entryLast    = 2
	maxDirBytes  = 256 << 20
)

// ReadDir implements fs.FileSystem. It converts names to UTF-8.
func (f *FileSystem) ReadDir(dir *fs.Inode, visit func(name []byte, child uint64) bool) error {
	if dir.Type != fs.Dir {
		return nil
	}

	if len(dir.Inline) <= 32 {
		dir.Partial = true
	} else if !entries(dir, dir.Inline[16:], visit) {
		return nil
	}

	if dir.Size == 0 {
		return nil
	}

	inUse, err := f.indexBitmap(dir)
	if err != nil {
		return err
	}

	block := make([]byte, f.index)
	for i := range min(min(dir.Size, maxDirBytes)/f.index, 8*int64(len(inUse))) {
		if inUse[i/8]>>(i%8)&1 == 0 {
			continue // a free block keeps the names of deleted files, whose records other files may have taken
		}
		if _, err := fs.ReadRuns(f.r, dir.Runs, block, i*f.index); err != nil {
			return fmt.Errorf("ntfs directory %d: %w", dir.Number, err)
		}
		if !fixup(block, "INDX") {
			dir.Partial = true
		} else if !entries(dir, block[24:], visit) {
			return nil
		}
	}

	dir.Partial = dir.Partial || dir.Size > maxDirBytes || len(inUse) == 0
	return nil
}

// indexBitmap returns the bitmap of the index blocks that a directory uses, or nil if it is
// missing.
func (f *FileSystem) indexBitmap(dir *fs.Inode) ([]byte, error) {
	raw, err := f.readRecord(dir.Number)
	if err != nil || raw == nil {
		return nil, err
	}

	w := &file{f: f, ino: &fs.Inode{Type: fs.Dir}, fuel: fs.NewReadBudget(maxExtensions)}
	w.attributes(raw)
	if err := w.extensions(dir.Number); err != nil || w.bitmap.inline != nil {
		return w.bitmap.inline, err
	}

	b := make([]byte, min(w.bitmap.size, w.bitmap.written, maxDirBytes/f.index/8))
	if _, err := fs.ReadRuns(f.r, w.bitmap.runs, b, 0); err != nil {
		return nil, fmt.Errorf("ntfs bitmap of directory %d: %w", dir.Number, err)
	}
	return b, nil
}

// entries visits the entries after an index header. It returns false if visit does.
func entries(dir *fs.Inode, b []byte, visit func(name []byte, child uint64) bool) bool {
	at, end := int(le32(b, 0)), min(int(le32(b, 4)), len(b))
	for at >= 16 && at+16 <= end {
		n, key := int(le16(b, at+8)), int(le16(b, at+10))
		if le32(b, at+12)&entryLast != 0 {
			return true
		}
		if n < 16 || n > end-at {
			break
		}

		if name := fileName(b[at+16 : at+max(16, min(n, 16+key))]); name != "" && name != "." {
			if !visit([]byte(name), le64(b, at)&(1<<48-1)) {
				return false
			}
		}

		at += n
	}

	dir.Partial = true // every node ends with an entry that is marked as the last
	return true
}

// fileName returns the name in a $FILE_NAME attribute, or "" if it is invalid or the 8.3 alias of a
// long name.
func fileName(b []byte) string {
	if len(b) < 0x42 || b[0x41] == namespaceDOS {
		return ""
	}

	n := int(b[0x40])
	if 0x42+2*n > len(b) {
		return ""
	}

	var name []byte
	for units := b[0x42:][:2*n]; len(units) > 0; units = units[2:] {
		r := rune(le16(units, 0))
		switch {
		case !utf16.IsSurrogate(r):
			name = utf8.AppendRune(name, r)
		case len(units) >= 4 && utf16.DecodeRune(r, rune(le16(units, 2))) != utf8.RuneError:
			name, units = utf8.AppendRune(name, utf16.DecodeRune(r, rune(le16(units, 2)))), units[2:]
		default: // an unpaired surrogate is encoded like a character (WTF-8), so that different names stay different
			name = append(name, 0xe0|byte(r>>12), 0x80|byte(r>>6)&0x3f, 0x80|byte(r)&0x3f)
		}
	}

	return string(name)
}
