package fs

import (
	"encoding/binary"
	"errors"
)

// ErrDamaged reports that the structures that hold a link's target or a file's extended attributes
// are invalid.
var ErrDamaged = errors.New("its metadata is damaged")

// Unix holds the owner, mode and device number of an inode.
type Unix struct {
	Mode         uint16 // st_mode, with the file type
	UID, GID     uint32
	Major, Minor uint32 // only for devices
}

// The file type in Unix.Mode; see inode(7).
const (
	ModeType   = 0o170000
	ModeFIFO   = 0o010000
	ModeChar   = 0o020000
	ModeBlock  = 0o060000
	ModeSocket = 0o140000
)

// IsDevice reports whether the inode is a character or block device.
func (u Unix) IsDevice() bool { return u.Mode&ModeType == ModeChar || u.Mode&ModeType == ModeBlock }

// ModeText returns the type and the permissions as ls(1) prints them.
func (u Unix) ModeText() string {
	text := []byte("?rwxrwxrwx")
	text[0] = "?pc?d?b?-?l?s???"[u.Mode>>12]

	for i := range 9 {
		if u.Mode&(0o400>>i) == 0 {
			text[1+i] = '-'
		}
	}

	for i, letters := range []string{"sS", "sS", "tT"} {
		switch at := 3 + 3*i; {
		case u.Mode&(0o4000>>i) == 0:
		case text[at] == 'x':
			text[at] = letters[0]
		default:
			text[at] = letters[1]
		}
	}

	return string(text)
}

// Xattr is an extended attribute. Its name includes the namespace, as in "user.comment".
type Xattr struct {
	Name  string
	Value []byte
}

// Limits of Linux, in bytes, and the limit of this package on all extended attributes of one inode.
const (
	MaxLinkBytes   = 4095
	MaxXattrBytes  = 64 << 10
	MaxXattrsBytes = 4 << 20
)

// The extended attributes in which Linux presents POSIX ACLs.
const (
	AccessACL  = "system.posix_acl_access"
	DefaultACL = "system.posix_acl_default"
)

// ACLEntry is one entry of a POSIX ACL.
type ACLEntry struct {
	Tag, Permissions uint16
	ID               uint32
}

// HasID reports whether the entry names a user or a group.
func (e ACLEntry) HasID() bool {
	const user, group = 0x02, 0x08
	return e.Tag == user || e.Tag == group
}

// EncodeACL returns the value of AccessACL or DefaultACL (linux/posix_acl_xattr.h).
func EncodeACL(entries []ACLEntry) []byte {
	const version, noID = 2, 1<<32 - 1
	le := binary.LittleEndian
	b := le.AppendUint32(nil, version)
	for _, e := range entries {
		if !e.HasID() {
			e.ID = noID
		}
		b = le.AppendUint32(le.AppendUint16(le.AppendUint16(b, e.Tag), e.Permissions), e.ID)
	}
	return b
}
