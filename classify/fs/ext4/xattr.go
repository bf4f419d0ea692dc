package ext4

import (
	"fmt"

	"github.com/weirstor/weir/classify/fs"
)

// An extended attribute is stored behind its inode or in a separate block ("Extended Attributes").
// Its name begins with a prefix that is stored as an index.
const (
	xattrMagic       = 0xea020000
	xattrBlockHeader = 32
	xattrAccessACL   = 2
	xattrDefaultACL  = 3
	xattrSystem      = 7
)

// xattrPrefixes lists the indexes of the attributes that Linux shows. The others are internal.
var xattrPrefixes = map[byte]string{
	1:               "user.",
	xattrAccessACL:  fs.AccessACL,
	xattrDefaultACL: fs.DefaultACL,
	4:               "trusted.",
	6:               "security.",
}

// xattrEntry is one stored attribute.
type xattrEntry struct {
	index byte
	name  string
	value []byte
	inode uint64 // if not 0, the inode that holds the value
	size  int64
}

// xattrEntries parses the entries that start at b[first:]. The offsets of values count from the
// start of b. If an entry is invalid, it returns those before it and false.
func xattrEntries(b []byte, first int) (entries []xattrEntry, ok bool) {
	for at := first; at+4 <= len(b) && le32(b, at) != 0; {
		name := int(b[at])
		if at+16+name > len(b) {
			return entries, false
		}

		e := xattrEntry{
			index: b[at+1],
			name:  string(b[at+16:][:name]),
			inode: uint64(le32(b, at+4)),
			size:  int64(le32(b, at+8)),
		}

		if off := int64(le16(b, at+2)); e.inode == 0 && e.size > 0 {
			if off+e.size > int64(len(b)) {
				return entries, false
			}
			e.value = b[off:][:e.size]
		}

		entries = append(entries, e)
		at += (16 + name + 3) &^ 3
	}

	return entries, true
}

// xattrsInInode returns the entries that are stored behind the fields of an inode.
func xattrsInInode(raw []byte) (entries []xattrEntry, ok bool) {
	if len(raw) < 132 {
		return nil, true
	}
	start := 128 + int(le16(raw, 0x80))
	if start+4 > len(raw) || le32(raw, start) != xattrMagic {
		return nil, true
	}
	return xattrEntries(raw[start+4:], 0)
}

// inlineRest returns the inline content that follows the 60 bytes of i_block, or nil if there is
// none. It is the value of the attribute system.data inside the inode ("Inline Data").
func inlineRest(raw []byte) []byte {
	entries, _ := xattrsInInode(raw) // the caller notices missing content from the file's size
	for _, e := range entries {
		if e.index == xattrSystem && e.name == "data" {
			return e.value
		}
	}
	return nil
}

// storedXattrs returns the entries in an inode and in its attribute block.
func (f *FileSystem) storedXattrs(ino *fs.Inode) ([]xattrEntry, error) {
	raw := make([]byte, f.inodeSize)
	if err := f.r.ReadAt(raw, ino.Record.Off); err != nil {
		return nil, fmt.Errorf("ext4 inode %d: %w", ino.Number, err)
	}

	entries, ok := xattrsInInode(raw)
	if !ok || ino.ExtraPartial {
		return nil, fs.ErrDamaged
	}

	for _, r := range ino.Extra {
		block := make([]byte, f.block)
		if err := f.r.ReadAt(block, r.Off); err != nil {
			return nil, fmt.Errorf("ext4 attribute block of inode %d: %w", ino.Number, err)
		}
		more, ok := xattrEntries(block, xattrBlockHeader)
		if !ok || le32(block, 0) != xattrMagic {
			return nil, fs.ErrDamaged
		}
		entries = append(entries, more...)
	}

	return entries, nil
}

// Xattrs implements fs.FileSystem.
func (f *FileSystem) Xattrs(ino *fs.Inode) ([]fs.Xattr, error) {
	entries, err := f.storedXattrs(ino)
	if err != nil {
		return nil, err
	}

	var out []fs.Xattr
	total := int64(0)
	for _, e := range entries {
		prefix, shown := xattrPrefixes[e.index]
		if !shown {
			continue
		}
		if total += e.size; e.size > fs.MaxXattrBytes || total > fs.MaxXattrsBytes {
			return nil, fs.ErrDamaged
		}

		value, err := f.xattrValue(e)
		if err != nil {
			return nil, err
		}

		out = append(out, fs.Xattr{Name: prefix + e.name, Value: value})
	}

	return out, nil
}

func (f *FileSystem) xattrValue(e xattrEntry) ([]byte, error) {
	if e.inode != 0 {
		holder, err := f.Inode(e.inode)
		if err != nil {
			return nil, err
		}
		if e.value, err = f.readAll(holder, e.size); err != nil {
			return nil, err
		}
	}

	if e.index == xattrAccessACL || e.index == xattrDefaultACL {
		return convertACL(e.value)
	}
	return e.value, nil
}

// convertACL converts an ACL from its stored form, in which only the entries that name a user or a
// group have an ID (fs/ext4/acl.h).
func convertACL(b []byte) ([]byte, error) {
	const version = 1
	if len(b) < 4 || len(b)%4 != 0 || le32(b, 0) != version {
		return nil, fs.ErrDamaged
	}

	var entries []fs.ACLEntry
	for b = b[4:]; len(b) > 0; b = b[4:] {
		e := fs.ACLEntry{Tag: le16(b, 0), Permissions: le16(b, 2)}
		if e.HasID() {
			if b = b[4:]; len(b) == 0 {
				return nil, fs.ErrDamaged
			}
			e.ID = le32(b, 0)
		}
		entries = append(entries, e)
	}

	return fs.EncodeACL(entries), nil
}
