// Package raftdisk stores Raft's log and votes, using raft-wal, on a disk that may fill up.
//
// If raft-wal cannot create its next segment, it is unusable until a restart, and Raft exits the
// process if it cannot persist a term. This package therefore reserves a segment's worth of space
// (see package diskspace), and rejects entries with diskspace.ErrFull while the next segment could
// not be created. A leader then steps down, and a follower reports that it has not stored the
// entries. Entries that fit into the current, preallocated segment are still accepted. A write of
// the term waits for free space.
//
// Each entry has a checksum that is verified on every read, and a mark file next to the log records
// the last stored index. An invalid tail of the log is thus recognized as damage if it had been
// stored (G9). Two more marks protect the term and the vote.
//
// # A marker file records the end of the Raft log
//
// Raft-wal treats the first bad frame as a torn write and ends the log there. A single flipped bit
// could therefore silently drop entries that the node has acknowledged.
//
// To detect this, the file raft/log.stored holds the index of the last stored entry, with a
// checksum. The marker is written after each batch has been synced, and is durably lowered before
// the log is truncated, so it is never ahead of the log. A node whose log ends before the marker
// rejoins its cluster as a new server, or does not start if it is alone
// (docs/runbooks/node-failures.md).
//
// The database that holds Raft's term and vote has no checksums. The files raft/log.term and
// raft/log.vote therefore hold the term, and the term of the last vote, in the same form. A node
// that has lost either is treated in the same way. A higher term or another candidate is accepted,
// because that cannot make a node vote twice.
//
// Limits:
//
//   - The marker is not synced with each batch, because that would double the syncs per commit. After a power loss it can be half
//     a minute old, and damage to entries after the marker looks like a torn write.
//   - If a build that does not maintain the marker truncates the log, the node has to be replaced, although no data is lost.
package raftdisk
