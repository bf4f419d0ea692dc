package ntfs

import (
	"fmt"
	"time"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
)

const (
	flagInUse     = 1
	flagDirectory = 2
)

// Inodes implements fs.FileSystem. Extension records are part of the file that they belong to.
func (f *FileSystem) Inodes(visit func(*fs.Inode) bool) error {
	fuel := fs.NewReadBudget(2 * f.records)
	for n := range f.records {
		ino, err := f.inode(uint64(n), fuel)
		if err != nil {
			return err
		}
		if ino != nil && !visit(ino) {
			return nil
		}
	}
	return nil
}

// Inode implements fs.FileSystem.
func (f *FileSystem) Inode(number uint64) (*fs.Inode, error) {
	return f.inode(number, fs.NewReadBudget(2*f.records))
}

// inode returns the file with record number n, or nil if that is not a base record in use.
func (f *FileSystem) inode(n uint64, fuel *fs.ReadBudget) (*fs.Inode, error) {
	raw, err := f.readRecord(n)
	if err != nil || raw == nil {
		return nil, err
	}

	flags := le16(raw, 0x16)
	if flags&flagInUse == 0 || le64(raw, 0x20)&(1<<48-1) != 0 {
		return nil, nil
	}

	ino := &fs.Inode{
		Number:     n,
		Generation: uint64(le16(raw, 0x10)),
		Links:      uint32(le16(raw, 0x12)),
		Type:       fs.File,
		Digest:     fs.DigestOf(raw),
	}

	if flags&flagDirectory != 0 {
		ino.Type = fs.Dir
	}

	off, left := offsetOf(f.mft, int64(n)*f.record)
	ino.Record = target.Range{Off: off, Len: min(left, f.record)} // a remainder in another run counts as content of $MFT
	rec := &file{f: f, ino: ino, fuel: fuel}
	rec.attributes(raw)

	if err := rec.extensions(n); err != nil {
		return nil, err
	}

	content := rec.data
	if ino.Type == fs.Dir {
		content = rec.entries
		ino.Inline, ino.Partial = rec.root, ino.Partial || content.broken
		if rec.isLink {
			ino.Opaque = rec.elsewhere
		}
	} else {
		ino.Inline = content.inline
		content.describe(ino)
		if rec.elsewhere != "" {
			ino.Opaque = rec.elsewhere
		}
	}

	ino.Runs, ino.Size = content.runs, content.size
	ino.Extra, ino.ExtraPartial = fs.Places(rec.extra.runs), len(rec.extra.runs) >= fs.MaxRuns
	return ino, nil
}

// Readlink implements fs.FileSystem. Links are reparse points, which this package reports as opaque
// files or directories.
func (f *FileSystem) Readlink(*fs.Inode) (string, error) { return "", fs.ErrDamaged }

// Xattrs implements fs.FileSystem. Named streams and security descriptors are not presented as
// extended attributes.
func (f *FileSystem) Xattrs(*fs.Inode) ([]fs.Xattr, error) { return nil, nil }

// offsetOf maps file offset at to a disk offset, and returns the number of contiguous bytes there.
// n is 0 in a hole.
func offsetOf(runs []fs.Run, at int64) (off, n int64) {
	for _, r := range runs {
		if at >= r.File && at < r.File+r.Len {
			return r.Off + at - r.File, r.File + r.Len - at
		}
	}
	return 0, 0
}

// readRecord reads file record n with its fixups applied; nil if it is out of bounds or damaged.
func (f *FileSystem) readRecord(n uint64) ([]byte, error) {
	if int64(n) >= f.records || int64(n) < 0 {
		return nil, nil
	}

	raw := make([]byte, f.record)
	for at := int64(0); at < f.record; { // where clusters are smaller than records, a run may end within one
		off, left := offsetOf(f.mft, int64(n)*f.record+at)
		if left == 0 {
			return nil, nil
		}
		piece := raw[at:min(at+left, f.record)]
		if err := f.r.ReadAt(piece, off); err != nil {
			return nil, fmt.Errorf("ntfs file record %d: %w", n, err)
		}
		at += int64(len(piece))
	}

	if !fixup(raw, "FILE") {
		return nil, nil
	}
	return raw, nil
}

// fixup restores the last two bytes of each sector from the update sequence array. It returns false
// if the record does not start with magic or is torn.
func fixup(b []byte, magic string) bool {
	const sector = 512
	if string(b[:4]) != magic {
		return false
	}

	at, n := int(le16(b, 4)), int(le16(b, 6))
	if n < 1 || at < 0x20 || at+2*n > len(b) || n-1 > len(b)/sector {
		return false
	}

	mark := le16(b, at)
	for i := 1; i < n; i++ {
		end := i*sector - 2
		if le16(b, end) != mark {
			return false
		}
		b[end], b[end+1] = b[at+2*i], b[at+2*i+1]
	}

	return true
}

// fileTime converts a Windows FILETIME, which counts units of 100 ns since 1601.
func fileTime(t uint64) time.Time {
	const epoch = 11644473600 // seconds until 1970
	if t == 0 || t > 1<<61 {
		return time.Time{}
	}
	return time.Unix(int64(t/1e7)-epoch, int64(t%1e7)*100)
}
