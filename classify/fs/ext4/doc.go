// Package ext4 reads ext2, ext3 and ext4 file systems: the locations of their metadata
// (regions.go), their inodes and block maps (inode.go, walk.go), their directories (dir.go), and
// the journal transactions that have not been checkpointed yet (journal.go).
//
// Source: Linux, Documentation/filesystems/ext4, and for the journal its chapter "Journal (jbd2)".
package ext4
