// Package pass copies disks that are being written to, and decides when the copy shows a single
// moment. It has no snapshot: it reads the live disks in passes, guided by the bitmaps of package
// marks.
//
// # The consistency rule
//
// A pass covers all disks together:
//
//  1. It clears the issued bitmap. The end of this step is the moment T0.
//  2. It moves the dirty chunks to the pending bitmap.
//  3. It reads those chunks into a buffer, starting with those that conflicted before.
//  4. After each read, it checks the chunk's issued bit. A set bit is a conflict.
//
// A pass is consistent if it had no conflict and the kernel missed no issue event. The copy and the
// buffer then hold every write that completed before T0, and none that was issued after it. Writes
// in flight at T0 may be partly present, as after a power failure. Otherwise the pass is repeated
// with the chunks that were dirtied meanwhile.
//
// The buffer is sent when it is full or the rule holds, so the last passes run at the speed of the
// disks. They never succeed while a chunk is rewritten faster than it can be read. A freeze of the
// file systems then makes a consistent pass likely, but the rule still decides, so neither
// raw-device writers nor an early thaw can produce an inconsistent point.
package pass
