package vfs

import (
	"io"
	"io/fs"
)

// FS is a file system. Safe for concurrent use.
type FS interface {
	// MkdirAll creates dir and its parents. Each new directory is durable after SyncDir of its
	// parent.
	MkdirAll(dir string) error
	// Create creates an empty file. It returns fs.ErrExist if the name exists.
	Create(name string) (File, error)
	// Open opens a file for reading and writing. It returns fs.ErrNotExist if the file does not
	// exist.
	Open(name string) (File, error)
	// OpenDirect opens a file for reads that bypass the page cache. Offsets, lengths and buffer
	// addresses must be multiples of DirectAlign. AlignedBuffer allocates a suitable buffer.
	OpenDirect(name string) (Reader, error)
	// Rename renames a file, replacing any file at the destination, or a directory, whose
	// destination must not exist. Open files stay usable.
	Rename(from, to string) error
	// Remove removes a file or an empty directory. It returns fs.ErrNotExist if the name does not
	// exist, and syscall.ENOTEMPTY for a directory with entries.
	Remove(name string) error
	// List returns the names in dir, in no order. It returns syscall.ENOTDIR if dir is a file.
	List(dir string) ([]string, error)
	// Stat describes a file, a directory or a link, which it does not follow.
	Stat(name string) (fs.FileInfo, error)
	// SyncDir makes the directory entries of dir durable.
	SyncDir(dir string) error
	// Free returns the available bytes on the file system that holds dir. ok is false if the amount
	// is unknown.
	Free(dir string) (n int64, ok bool)
	// Link creates name as a link to the file at path, which may be anywhere and is not modified.
	// It returns fs.ErrExist if name exists. The link is durable after SyncDir. Remove removes only
	// the link.
	Link(path, name string) error
	// LinkedTo returns the target of a link created by Link. It returns "" if name is not a link or
	// does not exist.
	LinkedTo(name string) (string, error)
	// Claim opens an existing file or block device for exclusive reading and writing until Close.
	// If it is in use, Claim returns ErrLocked and names the user where possible. For any other
	// kind of file it returns ErrKind.
	Claim(name string) (File, error)
	// Identity returns a string that identifies a block device uniquely, even across reboots, or ""
	// if the device has no such identifier. For a regular file, device is false and id is "".
	Identity(name string) (id string, device bool, err error)
	// Lock acquires an exclusive lock on the named file until Close or process exit. It returns
	// ErrLocked if the lock is already held.
	Lock(name string) (io.Closer, error)
}

// Reader is a file that is open for reading.
type Reader interface {
	io.ReaderAt
	io.Closer
	// Size is the length in bytes.
	Size() (int64, error)
}

// File is an open file. All methods are safe for concurrent use, and none retains a slice that is
// passed to it.
type File interface {
	Reader
	io.WriterAt
	// ReadvAt fills bufs in order, starting at off. It returns io.ErrUnexpectedEOF if the file is
	// too short.
	ReadvAt(bufs [][]byte, off int64) error
	// WritevAt writes bufs one after the other at off.
	WritevAt(bufs [][]byte, off int64) error
	// Datasync makes content and length durable (fdatasync).
	Datasync() error
	// NextData returns the first offset at or after off that may hold non-zero data, or io.EOF if
	// there is none.
	NextData(off int64) (int64, error)
	// NextHole returns the first offset at or after off that is in a hole or is the end of the
	// file. off must lie inside the file. A file system that does not track holes always returns
	// the end of the file.
	NextHole(off int64) (int64, error)
	// Truncate sets the length.
	Truncate(size int64) error
	// Allocate reserves space for [off, off+n), which reads as zeroes where nothing was written,
	// and makes the file at least off+n long. An error that IsNoSpace recognises means that the
	// disk is full.
	Allocate(off, n int64) error
	// Punch makes [off, off+n) read as zeroes and deallocates the range if possible. The range must
	// lie inside the file.
	Punch(off, n int64) error
	// StartWriteback starts writing the dirty pages of [off, off+n). It does not wait and does not
	// make them durable.
	StartWriteback(off, n int64)
	// Drop evicts the clean pages of [off, off+n) from the page cache, so that the next read comes
	// from the disk. n = 0 means the whole file.
	Drop(off, n int64)
}

// DirectAlign is the alignment of offsets, lengths and buffers for files opened with OpenDirect, in
// bytes.
const DirectAlign = 4096
