// Package xfs reads XFS file systems of versions 4 and 5: the locations of their metadata
// (regions.go), their inodes and block maps (inode.go, bmap.go), and their directories (dir.go). It
// also replays the log in memory: it reads the ring of records (log.go), assembles transactions and
// their items (logitem.go), and applies each item (logbuffer.go, loginode.go) to an overlay on the
// volume (replay.go, overlay.go).
//
// Source: XFS Algorithms & Data Structures, and Linux, fs/xfs/libxfs/xfs_format.h, xfs_da_format.h
// and xfs_log_format.h.
package xfs
