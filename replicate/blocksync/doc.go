// Package blocksync makes a disk at the source site equal to a volume at a recovery point, and spares the link. It has both ends of
// the service Blocks, which docs/formats/restore.md specifies.
//
// A comparison takes two steps. The first compares one sum for each span of 64 blocks. The second compares two bytes of each block's
// leaf in the spans that differ, and checks the blocks that seem equal with another sum. The differing blocks are then fetched in
// large batches, which are compressed as a whole.
// If that takes longer than the link, the node sends its stored frames instead.
//
// The result does not depend on these short hashes: the equal and the fetched blocks together must have the state hash of the point.
//
// Source.Sync fetches while it compares, for a gateway's volumes. Source.Compare and Source.Apply are separate steps for the images of
// a VM, where the differences are checked before the first write, and every written block is read back. Source.Fill
// replaces Apply for a new image file.
package blocksync
