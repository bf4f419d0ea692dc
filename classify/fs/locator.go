package fs

import (
	"context"

	"github.com/weirstor/weir/target/ranges"
)

// NotUnmounted is the most common reason that FreeSpaceWarning returns.
const NotUnmounted = "it was not unmounted cleanly"

// Locator is the part of a FileSystem that searches by offset. File systems have no map from blocks
// to files, but most put a file's content near its inode, and the inode near that of its directory.
type Locator interface {
	// Tables returns the ranges that can contain inodes in use.
	Tables() (ranges.Set, error)
	// InodesAt is like Inodes, but visits only the inodes whose records overlap the ranges.
	InodesAt(in ranges.Set, visit func(*Inode)) error
	// InodesNear is like Inodes, but visits only the likely owners of the block at off, the most
	// likely first.
	InodesNear(off int64, visit func(*Inode) bool) error
	// Free returns the parts of the ranges that the file system lists as free, and possibly free
	// space outside them. It returns nothing if the format of the free lists is not supported.
	Free(in ranges.Set) (ranges.Set, error)
	// FreeSpaceWarning explains to the user why the space that Free returns may still hold needed
	// data. For example, the free lists of a mounted file system lag behind its data. It returns ""
	// if the free space holds nothing needed.
	FreeSpaceWarning() (why string, err error)
	// Audit reports whether Inodes can be trusted to reveal every use of the ranges in free. It
	// checks that the lists of free blocks and inodes match their counters and the inode records,
	// and that no record that Inodes may skip points into free. Call it only if FreeSpaceWarning
	// returns "".
	Audit(ctx context.Context, free ranges.Set) (sound bool, err error)
	// Parent returns the inode number of the parent directory that ino records, or 0 if it records
	// none.
	Parent(ino *Inode) (uint64, error)
}
