// Package gc reclaims the space of points that the cluster no longer retains. It works in three
// stages.
//
// The Forgetter removes a point from the index unless it is pinned, which leaves the blocks that no
// other point uses dead. The Compactor moves the live blocks out of store packs that are mostly
// dead. The Deleter deletes store packs without live blocks, after the index has been synced.
//
// The Compactor also examines each pack once when it has become cold. It replaces duplicates with
// references and edited blocks with deltas, and compresses the rest harder.
// docs/dev/decisions/store.md explains the design.
//
// Wire packs and objects in the bucket are not deleted here, but by package raftstore when the
// cluster has agreed to it.
//
// # Each node compacts independently
//
// Each node decides the layout of its own store packs, so only the deletion of recovery points and
// wire packs goes through Raft. The header of a frame and the references
// (docs/dev/decisions/store.md) beside its pack identify the index entries that can refer to it, so
// compaction needs no reverse index.
//
// Limits: A pack with unreadable frames is kept until a scrub repairs it. Compaction waits while
// its group is storing a large recovery point.
//
// # Cold packs are deduplicated in the background
//
// Ingestion stores every block as it arrives, so a commit never waits for a lookup. A store pack
// becomes cold 15 minutes after it was created, or after the node started. By then, most
// short-lived points have expired, and an appliance has finished the trial of an update.
//
// The node examines each cold pack once, in the order of the pack numbers, and saves its position
// in the index. The node rewrites a pack if duplicates, deltas and stronger compression are
// expected to save at least a thirty-second of it. Unique data that does not compress is therefore
// never written again.
//
// Cold packs are examined one at a time, because each must find the blocks of those before it. Most
// of the time goes into compression, so the frames of a pack are compressed on up to eight cores,
// with one for each 40 MiB of the store's memory. Before each pack, the node chooses its share:
//
//	State of the computer                                                     Cores for deduplication
//	A restore has read, or a large point was stored, in the last two seconds  an eighth
//	Otherwise                                                                 all, less twice those that other work uses, but at least an eighth
//
// With a share of less than one core, the node pauses after the pack. Compaction always pauses for
// as long as a pack took. It works on one pack for each 256 MiB of the store's memory, on up to
// half of the cores.
//
// Frames still hold at most 64 KiB, because a random read decompresses a whole frame. These are the
// alternatives, on 15 MiB sampled from a Debian file system:
//
//	zstd level and unit                    Relative size  MiB per processor second
//	default, 1 MiB, like a backup program  1.00           43
//	fastest, 64 KiB, as for small points   1.15           90
//	better, 64 KiB (chosen)                1.07           28
//	best, 64 KiB                           1.03           8
//
// Cost: A duplicate takes its full space until its pack is cold. Compressible data is written
// twice, and zstd is slower to read than the S2 of a first sync.
//
// # A sample of the leaves finds the duplicates
//
// The index maps one leaf in eight to the pack that has the block. The sampled leaves of a cold
// pack select up to 16 other packs, and the node compares all leaves of those. Copies usually have
// the same neighbours, so this also finds the blocks that were not sampled. Memory does not depend
// on the size of the store.
//
// A gateway knows the leaf key, and can forge a leaf. Before it shares a block, the node therefore
// reads the existing copy, bypassing its caches, and compares the bytes. This also keeps it from
// replacing a good block with a damaged one.
//
// Limits: Only aligned blocks of 4 KiB are compared, and isolated duplicates can be missed.
package gc
