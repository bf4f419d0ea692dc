// Package clone provides writable clones of recovery points. A Clone serves one or more volumes of
// a point immediately, without copying them, and stores writes in a copy-on-write overlay on this
// machine. The point itself is unchanged, and is pinned in the cluster while the clone needs it.
//
// The overlay of a volume consists of three files. The data file, or a disk provided for the
// purpose, stores 4 KiB blocks at their addresses in the volume. The map is a journal that records
// which blocks the data file holds (see docs/dev/formats/clone.md). The checksum file has a
// checksum for each of those blocks, which every read verifies (see integrity). Once every block is
// in the overlay (see Fill), the data file is a plain disk and the point is no longer needed.
//
// # Durability
//
// An acknowledged write survives power loss, because a host that keeps running assumes that it did.
// With Options.Cached, a write survives a process crash, but survives power loss only if it was
// flushed or had FUA set. After power loss, each sector of an unflushed block reads as either its
// content at the last flush or the written data, never anything else. This holds because a block
// counts as written only if a commit record in the map covers it, or if its content matches the
// checksum that the map has for it.
package clone
