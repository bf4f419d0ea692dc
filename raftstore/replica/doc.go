// Package replica stores the groups that are placed on one provider node. It ingests committed
// points, serves every retained point, and keeps the node's standby disks at the newest one. A
// point becomes visible only after the state hashes of the stored content have matched its commit.
//
// Set is the entry point. It creates the parts, owns their goroutines and forwards calls to them.
// The parts are in the following packages below internal, each of which imports only packages above
// it:
//
//	store        holds the snapshot index and the store packs, reads volumes, and rebuilds a lost index
//	compression  chooses the compression for points that must be stored fast
//	group        tracks each group's queue, newest point, retention and pins, and schedules its work
//	point        reads recovery points
//	dedup        finds stored blocks that a gateway need not send
//	gc           forgets expired points, and compacts, deduplicates and deletes store packs
//	cloud        uploads blocks and manifests to the bucket
//	journal      keeps the commits and wire packs of the last day
//	ingest       stores new points, and assembles earlier ones, from their wire packs or from another replica
//	standby      updates the standby disks
//	scrub        finds and repairs damage
//
// Options.MemoryBytes determines how much of this work runs at the same time.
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
