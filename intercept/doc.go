// Package intercept is the write path: volumes whose every write goes to a local write log, in one order for all volumes
// of a group, before it is acknowledged; and what is needed to read them, to hand sealed intervals of the log to
// replication, and to move them to the base below it.
//
// # Vocabulary
//
//	Group     volumes that share one write log, hence one order of writes; a folder on disk
//	Volume    one block device; a target.Device
//	Handle    a volume as hosts have it, also when Volume.MoveTo takes it to another group
//	layer     what one interval of the log wrote, as maps from ranges to log records
//	stack     the layers above the base at one moment, immutable; a reader pins one
//	base      the file that holds a volume's destaged content, with its leaf table
//	epoch     a sealed interval, handed out by Next; made of one layer
//	view      a volume's content at one log position: a stack up to there over the base
//
// # A write
//
// The range is checked and the write tagged; then the log fixes the order (wal.Log.Reserve), the payload is copied to
// the log's page cache (Write), readers find it (the active layer), and when every earlier record is written too it is
// complete (Complete). Volume.answerable then waits for an fdatasync of the log, which serves all who wait, and for brake and throttle.
// On a volume with cached writes (Volume.SetCached) flushes and writes with FUA wait for that sync, others only while much is not synced.
//
// # The parts of a group
//
// A Group owns these. Each guards its own state and calls only parts above it; parts.go says which.
//
//	folder       the files' names, the lock against other processes, room on the disk
//	wal.Log      the order of writes, and their stable storage
//	ledger       the checkpoint: where the log begins, what is committed
//	stacks       the layers, and who has pinned them
//	merger       makes one layer of several
//	bases        the open bases
//	shadows      old content of points that the base has passed
//	content      reads through all of those
//	firstSyncs   what the provider lacks of adopted and imported volumes
//	sealer       ends epochs; a goroutine
//	catalog      makes, grows and deletes volumes
//	commitWaits  mode sync
//	outbox       hands epochs to replication, and takes their outcome
//	throttle     delays answers to the rate of commits, if asked to
//	brake        delays answers to the rate of destaging, before the log is full
//	destager     moves layers to the base by its baseWriter, and frees the log; a goroutine
//
// The order of locks: catalog, sealer, merger or shadows, ledger, the log's own, stacks. The groups of a gateway know nothing of each
// other; what they share is a Pool.
//
// # Layout of a group's folder
//
//	LOCK               one process at a time
//	checkpoint         two slots, see package checkpoint
//	log-NNNNNN.seg     segments of the write log, see package wal
//	base-ID.raw        content of a volume below the log; sparse
//	base-ID.leaf       its leaf table, see package leaf
//
// docs/format-write-log.md lists the files that are there only at times.
package intercept
