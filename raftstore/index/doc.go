// Package index is a node's snapshot index. It maps a volume, a block and a recovery point to the
// frame of a store pack that holds the block, at a cost that is independent of the number of
// points. docs/dev/formats/store.md specifies the keys and values.
//
// A volume is divided into slots of 64 KiB. The index has one entry for each slot and each point
// that changed it. The entry holds the hash (leaf), class and location of all 16 blocks at that
// point, including the unchanged ones. The entries of a slot are adjacent, newest first, so a
// lookup is a single seek. Deleting ("forgetting") a point removes the entries that are visible at
// no remaining point, and lowers the live block counts of the affected packs.
//
// A DB has five independent components: Points (point records), Volumes (volume numbers), Packs
// (live blocks per store pack), Sizes (storage used per group) and Objects (state of the bucket's
// objects). A Reader reads entries. They are written by a PointWriter (adds the newest point), an
// Insertion (adds an earlier one), an entryRemover (removes a point) or a Relocator (relocates blocks
// to another pack), each of which then updates the components.
//
// The whole index can be rebuilt from the store packs and the group's list of points.
package index
