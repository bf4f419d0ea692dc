// Package raftstore is a node of the provider cluster. The nodes use Raft only for metadata
// (package meta): groups, session terms, recovery points, retention rules and standby disks. Bulk
// data bypasses Raft. A commit may name a pack only after a quorum of its group's replicas has the
// pack on stable storage (package packs).
//
// # Parts
//
// This package only composes a Node from the following parts, in node.go and server.go. No part
// knows the Node.
//
//	port                  the TCP port, the identity of callers, and connections to other nodes
//	consensus             Raft and the replicated State
//	members               membership, the health of nodes, and accepted certificates
//	internal/store        the content of the data directory: keys, wire packs and the local copies of groups
//	internal/cloud        the cluster's bucket and its garbage collection
//	internal/interceptor  authorization, audit log, deadline and error translation for every call
//	internal/commit       sessions, the replication of wire packs, and commits
//	internal/dedup        references to content that the cluster already has
//	internal/points       lists, names, pins, retention rules, locks, quotas and reads of points
//	internal/assembly     finds points in the journals, and makes them ordinary points
//	internal/standby      standby disks
//	internal/clones       the routing of calls about clones
//	internal/scrub        scrubs and repairs
//	internal/status       node reports and the cluster's status
//	internal/leader       the leader's housekeeping
//	internal/recovery     the offline rebuild of the index and the State
//
// # The data directory
//
//	lock              locked while the node runs
//	node.json         the directory's identity; a node that loses its directory returns as a new Raft server
//	raft/             the Raft log (raft-wal), its end marker, snapshots, votes, and a second copy of the identity
//	whereabouts.json  addresses that other nodes announced and that differ from Raft's configuration
//	gateways.json     the time of each gateway's last call (package contact); may be missing
//	freed             the log index up to which deletions of wire packs have been executed
//	scrubs            the time of the next scheduled scrub, and the result of the last scrub
//	keys/             the wrapped data keys of a node that encrypts (package keys)
//	packs/            wire packs (package packs)
//	replica/          the local copies of groups and the state of standby disks (package replica)
//	cache/            cached ranges of the bucket's objects (package bucket)
//
// # Which node answers
//
// The leader answers calls that change or list metadata. Other nodes return rpc.ErrNotLeader with
// the leader's address. Any node accepts packs, and any node reads a point or forwards the read to
// a replica that has it. The state machine (package meta) makes the final decision on each command;
// the leader's earlier checks only save work.
package raftstore
