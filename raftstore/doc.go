// Package raftstore is a node of the provider cluster. The nodes use Raft only for metadata
// (package meta): groups, session terms, recovery points, retention rules and standby disks. Bulk
// data bypasses Raft. A commit may name a pack only after a quorum of its group's replicas has the
// pack on stable storage (package packs).
//
// # Parts
//
// This package only composes a Node from the following parts and the packages below internal, in
// node.go and server.go. No part knows the Node.
//
//	port       the TCP port, the identity of callers, and connections to other nodes
//	consensus  Raft and the replicated State
//	members    membership, the health of nodes, and accepted certificates
//
// # Layers
//
// Each package below internal may import only packages of a lower layer. A lint reads this list.
//
//	1  internal/convert      converts RPC messages and errors
//	1  internal/fault        names the steps at which tests make a node fail
//	1  internal/inventory    the rules by which the record of a machine changes
//	1  internal/watch        reduces polled lists to the items that changed
//	2  internal/interceptor  authorization, audit log and deadline for every call
//	2  internal/cloud        the cluster's S3 bucket, and the garbage collection of its objects
//	3  internal/store        the node's keys, wire packs, local copies and quotas
//	4  internal/commit       sessions, replication of packs to a quorum, and commits
//	4  internal/points       lists, names, pins, locks and reads of recovery points
//	4  internal/assembly     finds a point in the journals of a group's nodes, and makes it an
//	                         ordinary point
//	4  internal/standby      calls about standby disks
//	4  internal/clones       routes calls about clones to their node
//	4  internal/plans        stores the documents of recovery plans, and routes the cutover of a
//	                         plan to its node
//	4  internal/dedup        lets a gateway reference content that the cluster already has
//	4  internal/scrub        scheduled and requested scrubs
//	4  internal/leader       the leader's periodic work: retention, lock clocks, replica moves
//	4  internal/status       node reports and the cluster's status
//	4  internal/recovery     offline rebuild of the index and of Raft's state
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
