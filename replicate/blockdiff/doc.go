// Package blockdiff finds the blocks in which two versions of a volume differ, by comparing their block hashes (leaves).
// Overwrite, verify and diff all use its Comparison, and differ only in the sources of the
// hashes and in how they handle the differences.
//
// There are two ways to skip the holes that both sides have. Comparison.Skip looks for the end of a hole only after it
// has met one, which costs nothing on a full volume. DataRuns lists the extents of both sides first, so that no hole is
// read at all.
package blockdiff
