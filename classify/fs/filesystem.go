package fs

import (
	"crypto/sha256"
	"encoding/binary"
	"time"
	"uuid"

	"github.com/weirstor/weir/target"
)

// FileSystem is a file system found on a View. Offsets are relative to that View. Each call reads
// the View's current content, and the methods are safe for concurrent use if the View's ReadAt is.
// Invalid structures are skipped without an error. Errors come only from the View, except for
// ErrDamaged where a method documents it.
type FileSystem interface {
	Locator
	// Kind returns "ext4", "xfs" or "ntfs".
	Kind() string
	// Size returns the number of bytes that the file system covers, from the start of its View.
	Size() int64
	// BackupInPlace reports whether the last copy of the superblock or boot sector is where the
	// file system's geometry says. If it is not, the View may hold only some pieces of the file
	// system. It returns true for a file system that keeps no copy.
	BackupInPlace() (bool, error)
	// Regions calls add for each range of the file system with its kind. A later call overrides an
	// earlier one where they overlap. fuel limits the reads spent on finding directories and trees;
	// those not reached are reported as Data.
	Regions(fuel *ReadBudget, add func(off, n int64, kind Region)) error
	// Inodes calls visit for each inode in use, in order of inode number, until visit returns
	// false. visit may retain the Inode. Its runs are sorted by file offset.
	Inodes(visit func(*Inode) bool) error
	// Inode returns the inode with the given number, or nil if it is not in use.
	Inode(number uint64) (*Inode, error)
	// Root returns the inode number of the root directory.
	Root() uint64
	// Reserved reports whether an inode is internal to the file system rather than a user's file.
	Reserved(number uint64) bool
	// ReadDir calls visit for each entry of a directory except "." and "..", until visit returns
	// false. The name is valid only during the call. If ReadDir has to skip entries, it sets
	// dir.Partial.
	ReadDir(dir *Inode, visit func(name []byte, child uint64) bool) error
	// Readlink returns the target of a symbolic link, or ErrDamaged.
	Readlink(link *Inode) (string, error)
	// Xattrs returns the extended attributes of an inode as Linux presents them, including POSIX
	// ACLs, or ErrDamaged.
	Xattrs(ino *Inode) ([]Xattr, error)
}

// Type is the file type of an inode.
type Type uint8

// The file types that reports distinguish. Devices, sockets and pipes are Other.
const (
	Other Type = iota
	File
	Dir
	Symlink
)

var typeNames = [...]string{"other", "file", "directory", "symlink"}

func (t Type) String() string {
	if int(t) < len(typeNames) {
		return typeNames[t]
	}
	return "other"
}

// Inode is one file, directory or other object.
type Inode struct {
	Number     uint64
	Generation uint64 // changes when the inode number is reused
	Type       Type
	Size       int64
	Links      uint32
	Modified   time.Time
	Accessed   time.Time
	Unix       Unix           // zero on NTFS
	Record     target.Range   // location of the on-disk inode
	Digest     uint64         // from DigestOf, to detect changes
	Runs       []Run          // locations of the content
	Nodes      []target.Range // extent tree blocks and indirect blocks
	Inline     []byte         // content that is stored inside the inode
	Partial    bool           // Runs, or the listing of a directory, is incomplete, because of damage or size
	Opaque     string         // why the bytes at Runs are not the content, such as "compressed"; "" if they are
	Unwritten  int64          // number of bytes at the end that read as zeroes, regardless of the data on disk

	Extra        []target.Range // other storage: extended attributes, named streams, indexes, attribute lists
	ExtraPartial bool           // Extra is incomplete; this does not affect the content
}

// MaxRuns is the maximum number of runs read for one inode. A file with more is marked Partial.
const MaxRuns = 1 << 20

// UUID formats the first 16 bytes of b in the standard text form of a UUID.
func UUID(b []byte) string { return uuid.UUID(b).String() }

// DigestOf returns the Digest of an inode's bytes on disk. Users choose some of them, such as the
// content of a small file, so the hash is cryptographic.
func DigestOf(raw []byte) uint64 {
	sum := sha256.Sum256(raw)
	return binary.LittleEndian.Uint64(sum[:])
}
