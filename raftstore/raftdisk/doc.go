// Package raftdisk keeps Raft's log and votes (raft-wal) on a disk that may run full.
//
// Raft-wal is of no use until the next start when it can not make its next segment, and Raft ends the process when a
// term can not be made durable. So a spare as large as a segment is kept back (package room), and the log refuses
// entries with room.ErrFull while it could not make the next segment: a leader steps down then, a follower says that it
// has not got them. Entries that still fit into the segment, whose space is taken when it is made, go on. A term that
// finds no space waits for some.
//
// Each entry has a checksum, which is looked at whenever it is read, and a mark beside the log says where it ended: what does not check at
// the end is damage when it had been stored (G9; docs/decisions/cluster.md).
package raftdisk
