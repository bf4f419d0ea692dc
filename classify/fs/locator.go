package fs

// Locator is a FileSystem that can search from a place on. File systems have no map from blocks to files, but they put a file's
// content near its inode, and that near the inode of its directory.
type Locator interface {
	// InodesNear is Inodes for those inodes only whose content is most likely to lie at off, the likelier ones first.
	InodesNear(off int64, visit func(*Inode) bool) error
	// Parent returns the number of the directory that a directory says it is in; 0 if it does not say.
	Parent(dir *Inode) (uint64, error)
}
