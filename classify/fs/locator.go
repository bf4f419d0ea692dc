package fs

import "context"

// NotUnmounted is the usual answer of FreeMatters.
const NotUnmounted = "it was not unmounted cleanly"

// Locator is the part of a FileSystem that searches by offset. File systems have no map from blocks to files, but most put a file's
// content near its inode, and that near the inode of its directory.
type Locator interface {
	// Tables returns where inodes in use may lie.
	Tables() (Ranges, error)
	// InodesAt is Inodes for those only whose records the ranges touch.
	InodesAt(in Ranges, visit func(*Inode)) error
	// InodesNear is Inodes for those only whose content is most likely to lie at off, the likelier ones first.
	InodesNear(off int64, visit func(*Inode) bool) error
	// Free returns at least those parts of the ranges that the file system lists as free, if its lists are understood.
	Free(in Ranges) (Ranges, error)
	// FreeMatters says for people why what Free returns may hold something that is needed, as in a mounted file system, whose lists are
	// older than its data; "" if it holds nothing.
	FreeMatters() (why string, err error)
	// Audit reports whether Inodes can be trusted to show all that has a place in free: the lists of free blocks and inodes agree with their
	// counts and with the records, and no record that Inodes may pass over points into free. It is for a file system whose FreeMatters is "".
	Audit(ctx context.Context, free Ranges) (sound bool, err error)
	// Parent returns the number of the directory that an inode says it is in; 0 if it does not say.
	Parent(ino *Inode) (uint64, error)
}
