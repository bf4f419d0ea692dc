// Package wal implements the write log: append-only segments that hold a group's writes in order.
// The log makes writes durable on the gateway's own disk. docs/dev/formats/write-log.md is its
// specification.
//
// # Vocabulary
//
//	record       one log entry: a header, one checksum per 4 KiB of payload, and the payload
//	segment      one use of a log file; files are freed and recycled, and a log with little traffic uses short files
//	incarnation  a random number chosen for each segment; it seeds every checksum, so that stale bytes in a recycled
//	             file never pass as valid records
//	Pos          the position of a record: segment number × segment length + offset; positions grow in write order,
//	             so of two overlapping writes the one with the higher position wins
//	batch        records that are reserved and written together
//	context      an opaque value that the log's owner sets and that the log attaches to each batch
//	watermark    the sequence number up to which every record is completely written
//	synced       the sequence number up to which every record is on stable storage
//	cut          the place where recovery ended a segment; the rest of that segment is no longer part of the log
//
// # Components
//
//	Log          orders the records; its only background goroutine is maintain
//	queue        holds the writers that wait for free space or for the end of a Hold
//	syncer       shares each fdatasync among all waiting writers (group commit)
//	segmentPool  manages ready segments and free files within the log's share of the space budget; fileMaker does its I/O
//	headerWriter keeps a second copy of the record headers, with which recovery gets past damage
//	latch        stores the first failure, after which nothing is acknowledged
//
// The syncer and the segmentPool have their own locks. The Log's lock must be acquired before
// either of them.
//
// # Life of a write
//
// Reserve assigns the batch its place in the log order. It is the only step that holds the lock for
// more than a few instructions. Write copies headers and payloads to the page cache with one
// vectored write. Complete returns once the watermark has passed the batch, and Sync makes the
// batch durable.
//
// A batch never shares a page with another batch in flight, and it pads its last page with zeroes.
// The kernel therefore never has to read a page of a recycled segment from disk.
//
// # Record headers are stored twice
//
// A lost header would put every block in doubt, so the log copies its headers to header files
// (docs/dev/formats/write-log.md) at each seal, without a sync.
//
// Cost: 64 bytes for each record, and one more write for each epoch.
//
// Limits: After a crash, the headers of the last epoch have no copy. Damage to them needs an
// operator's decision.
package wal
