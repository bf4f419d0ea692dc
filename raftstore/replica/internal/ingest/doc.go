// Package ingest stores committed points.
//
// A worker fetches the wire packs of a point, decodes them against the base point, and writes the changed blocks to store packs
// and their locations to the index. It computes the state hash of every volume from the stored bytes, and compares it with the
// commit. Only then does the point become visible. After a crash, the previous point is intact and the commit is ingested again.
// Bulk packs are not decoded: their frames become part of the store as they are, and the state hash is computed from their leaves.
//
// If a point cannot be decoded, it is copied from another replica. If it is no longer retained, or no replica stores it, a later
// point is copied instead. If no replica can help, the group is stuck until its gateway sends a resync commit, which is applied
// to the newest stored point.
package ingest
