// Package replica stores the groups that are placed on one provider node. It ingests committed
// points, serves every retained point, and keeps the node's standby disks at the newest one. A
// point becomes visible only after the state hashes of the stored content have matched its commit.
//
// Set is the entry point. It creates the parts, owns their goroutines and forwards calls to them.
// Options.MemoryBytes determines how much of their work runs at the same time.
//
// # Layers
//
// Each package below internal may import only packages of a lower layer. A lint reads this list.
//
//	1  internal/store    the snapshot index and the store packs
//	2  internal/group    each group's queue, newest point, pins and locks
//	3  internal/point    reads recovery points
//	3  internal/dedup    finds stored blocks that a gateway need not send
//	3  internal/gc       deletes expired points, and compacts and deduplicates store packs
//	3  internal/cloud    uploads blocks and manifests to the bucket
//	3  internal/standby  keeps the standby disks at the newest point
//	3  internal/journal  keeps each group's commits and wire packs, for points that retention has
//	                     deleted
//	4  internal/ingest   stores new points from wire packs or from another replica, assembles
//	                     earlier ones from the journal, and fills gaps
//	4  internal/scrub    finds and repairs damage
//
// # Damage
//
//   - Every read checks the frame's checksum, and that the block has the leaf that the index names. A failure is a target.MediumError.
//   - Set.Scrub reads everything that is stored, and repairs damage from another replica.
//   - Set.Repair repairs damage from content that the caller supplies.
//   - A point that cannot be decoded is copied from another replica. Set.MissingPoints reports any that were skipped.
//   - If no replica can decode it, Set.MissingPoints reports the group as stuck, and the gateway sends a resync commit.
//   - RebuildIndex rebuilds a lost index from the store packs and the bucket. Set.IndexErr reports that one is needed.
package replica
