// Package ingest stores committed points.
//
// A worker fetches the wire packs of a point, decodes them against the base point, and writes the
// changed blocks to store packs and their locations to the index. It computes the state hash of
// every volume from the leaves of the stored blocks, and compares it with the commit. Only then does
// the point become visible. After a crash, the previous point is intact and the commit is ingested
// again. A block that the decoder supplies whole keeps the leaf that the decoder has verified.
// Bulk packs are not decoded: their frames become part of the store as they are, and the state hash
// is computed from their leaves.
//
// If a point cannot be decoded, it is copied from another replica. If it is no longer retained, or
// no replica stores it, a later point is copied instead. If no replica can help, the group is stuck
// until its gateway sends a resync commit, which is applied to the newest stored point.
//
// # A commit can convert leaves
//
// If a commit gives a volume another leaf scheme than its base has, the worker first stores the
// affected blocks again with their new leaves, and then decodes the packs. The state hash therefore
// finds a block that an earlier collision has made wrong, and that failure is handled like any
// other. A copy from a peer fetches only those blocks of the range whose content differs.
//
// Limit: The conversion reads the store, and not a standby disk. It waits if the blocks are in a
// bucket that cannot be reached.
//
// # A node catches up in order
//
// If a node has fallen behind and the wire packs are gone, it asks a peer which blocks changed from
// one retained recovery point to the next, and reads those blocks. It copies the oldest point
// first, because an index entry applies to all later points until the next entry.
//
// The node skips a retained point only if all other replicas have answered that they do not have
// it, and at least one of them has a later point.
//
// Limits: The node's standby disks advance only as far as the node has caught up. Blocks copied
// from a peer get the class LargeData if the peer does not list their classes.
//
// # Earlier points are assembled
//
// An assembly adds a point between two stored ones. It replays the journal into an overlay on the
// nearest earlier point, checks the overlay's state hashes, and only then stores its blocks under
// the point's original number.
//
// A gap is a retained point that the node lacks. The Backfiller fills it by an assembly if the
// journal has the point, and otherwise copies the differences from a peer into the overlay.
package ingest
