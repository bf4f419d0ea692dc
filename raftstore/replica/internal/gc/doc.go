// Package gc reclaims the space of points that the cluster no longer retains. It works in three stages.
//
// The Forgetter removes a point from the index unless it is pinned, which leaves the blocks that no other point uses dead. The
// Compactor moves the live blocks out of store packs that are mostly dead. The Deleter deletes store packs without live blocks,
// after the index has been synced.
//
// The Compactor also examines each pack once when it has become cold. It replaces duplicates with references, and compresses the
// rest harder. docs/decisions/store.md explains the design.
//
// Wire packs and objects in the bucket are not deleted here, but by package raftstore when the cluster has agreed to it.
package gc
