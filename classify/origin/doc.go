// Package origin maps the bytes of a volume to their owners: a file (path, inode and offset) or a
// metadata structure of the file system. ReadRanges and ReadChanged build a Tree with only the
// files that a range or a change affects. OpenFiles and OpenMachine look up and walk files by the
// machine's own paths, without building a Tree. Tree.At looks up an offset and Tree.File a path.
// Compare reports which files were created, modified, renamed or deleted between two moments, and
// how many changed bytes each accounts for.
//
// On a volume with several systems, such as a datastore, every path starts with the label of its
// file system, and Files.Image returns a whole logical volume.
//
// For ext4 and XFS, the journal is replayed in memory, so files appear as a mount would show them.
// For NTFS, changes that are only in the log are not visible.
package origin
