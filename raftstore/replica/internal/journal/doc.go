// Package journal keeps the commits and wire packs of each group after they have been ingested, so
// that a point which retention has deleted can be assembled again. docs/dev/formats/journal.md
// specifies the files, and docs/dev/decisions/journal.md explains the design.
//
// A group's journal is a series of segments. Each begins after a point of the index, its base,
// which the journal pins. It has one record for each later point, up to the next segment. A point
// can be assembled if the records from the nearest earlier point of the index up to its own all
// have their packs. A commit that cannot be replayed gets a record without packs, and the next one
// that can begins a new segment.
//
// Ingestion only passes copies of the packs to a queue. One goroutine writes them without a sync,
// and shortens the largest journal when space is short. Whatever does not fit into the queue, or is
// lost in a crash, becomes a gap. Every removal of a segment has a Cause, and each one that the
// rule has not asked for is recorded as a Loss.
package journal
