// Package origin says what the bytes of a volume belong to: which file, by path and inode, at which offset, or which
// structure of the file system. ReadRanges and ReadChanged make a Tree from a volume at one moment, and read only the
// files that a range or a change concerns. OpenFiles does the same for a path. Tree.At answers for an offset, Tree.File for
// a path, and Compare for two moments: which files were created, changed, renamed or deleted, and how many of the changed
// bytes each of them accounts for.
//
// ext4 and XFS are read as a mount would show them, journal and log included; NTFS as far as changes have left its log.
package origin
