// Package replica is what one node of the provider has of the groups that are placed on it: it takes in committed
// epochs, serves every kept point, and brings the node's disks to the newest one.
//
// A commit arrives by Advance. A worker of its group fetches the wire packs, decodes them against the previous point,
// writes the changed blocks into store packs and their locations into the snapshot index, and compares the state hash
// of every volume, computed from the bytes that this node stores, with the one in the commit. Only then is the point
// ingested, verified and offered. A crash anywhere leaves the previous point; the commit is taken in again.
//
// # Parts
//
// A Set owns these; each calls only parts above it.
//
//	stores     snapshot index and store packs; reads blocks
//	scheduler  which group is worked on next, in a lane for small points and one for large ones
//	crew       helps with a large point: decompresses its frames, stores its parcels
//	groups     for each group its queue, its newest point and what is kept
//	bucketView the objects of the bucket
//	disks      the standby disks, with a follower for each
//	deleter    deletes store packs
//	haste      chooses how a large point is stored in a hurry: bare or loosely compressed
//	compactor  empties store packs: mostly dead ones, and those written in a hurry (repack.go)
//	counter    finds out how much a group stores
//	workers    take points in, by the ingester, and forget them, by the forgetter
//	lifter     puts blocks into the bucket; its historian writes down there which points there are
//	indexer    has entries refer to blocks in the bucket
//
// How much of all that runs at a time follows from Options.MemoryBytes (memory.go).
//
// # How old content goes
//
// The cluster decides which points are kept (package meta). Each node then does three things, and has one verb for each:
//
//   - It forgets a point: removes it from the index, unless a disk needs it (forget.go). A block that no other point has is dead
//     then (index.DB.Forget).
//   - It compacts a store pack that is mostly dead: writes the live blocks to another (compact.go).
//   - It deletes a store pack without a live block, after the index was synced (delete.go).
//
// Wire packs and objects of the bucket are deleted on the cluster's word, by package raftstore.
//
// # Damage
//
//   - A read checks a frame's checksum, and that it has the leaf which the index names. What fails is a target.MediumError (view.go).
//   - A scrub reads all that is stored (scrub.go), and repairs what fails from another replica (scrubrepair.go).
//   - Mend stores content that somebody offers, such as a gateway, for blocks that can not be read and have the right leaf (mend.go).
//   - A point that can not be made from its wire packs is copied from another replica (copy.go). If it is not kept, or nobody stores it, a later
//     one is (catchup.go). Kept points that a node has gone past are told to the cluster (lack.go).
//   - A lost index is made anew from the store packs (rebuild.go).
package replica
