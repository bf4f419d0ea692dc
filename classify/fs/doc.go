// Package fs defines how the rest of Weir sees a file system on a volume: the locations of its
// metadata, its inodes, the bytes of the volume that each inode owns, and the names in its
// directories.
//
// The subpackages ext4, xfs and ntfs implement these interfaces, and layout finds file systems
// inside partitions and volume managers. They never write, and they treat their input as untrusted:
// geometry is checked against the size of the volume, every walk is bounded, and invalid structures
// are skipped. Their results can therefore be incomplete. Code that restores files must check
// Inode.Partial, Inode.Opaque and Replay.Cut.
package fs
