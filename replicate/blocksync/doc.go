// Package blocksync makes a disk at the source site equal to a volume at a recovery point, and
// spares the link. It has both ends of the service Blocks, which docs/dev/formats/restore.md
// specifies.
//
// Every comparison of a local volume with a point is a Source.Scan. It compares sums over spans of
// blocks from coarse to fine, and divides only the spans that differ. The last step compares two
// bytes of each block's leaf, and checks the blocks that seem equal with another sum. The differing
// blocks are then fetched in large batches, which are compressed as a whole. If that takes longer
// than the link, the node sends its stored frames instead. Package readahead decides how many
// batches are in flight.
//
// The result does not depend on these short hashes: the equal and the fetched blocks together must
// have the state hash of the point. Anybody can construct blocks with equal unkeyed leaves, so where
// the point has such leaves, the blocks that seem equal are also compared with a random key.
//
// Source.Sync fetches while it compares, for a gateway's volumes. Source.Compare and Source.Apply
// are separate steps for the images of a VM, where the differences are checked before the first
// write, and every written block is read back. Source.Fill replaces Apply for a new image file.
package blocksync
