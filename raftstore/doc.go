// Package raftstore is a node of the provider cluster. Nodes agree through Raft on metadata alone (package meta):
// groups, session terms, points, retention, disks. Bulk data goes past Raft: a pack counts once a quorum of its group's
// replicas has it on stable storage (package packs), and only then may a commit name it.
//
// # Parts
//
// A Node owns these and wires them, in node.go and server.go. A part calls only what its fields name, and none knows the Node.
//
//	port/            the one TCP port, who calls, connections to other nodes
//	consensus/       Raft, and the agreed State (meta/)
//	members/         who belongs to the cluster, how the nodes are doing, whose certificates count
//	store            the content of the data folder: keys/, wire packs (packs/), the copies of groups (replica/), the bucket (bucket/)
//	herald           tells the store what was agreed
//	reporter         tells the leader what the store has
//	housekeeper      the leader's round each second; objectKeeper is its part in the bucket
//	gate             surrounds each call: rights (rights/), audit log, time limit, and the one translation of errors (errors.go)
//	sessionService   terms and commits          packService    wire packs to a quorum
//	pointService     lists, names, pins, rules  readService    content of points
//	lockService      locks and quotas           diskService    standby disks
//	lendingService   content that is not sent   cloneService   clones
//	scrubService     scrubs and mending         statusService  the status
//
// # The data folder
//
//	DATA/lock         locked while the node runs
//	DATA/node.json    the identity of this folder: a folder that is lost comes back as a new server
//	DATA/raft/        log (raft-wal), the mark of its end, and snapshots; beside the votes, the identity once more
//	DATA/whereabouts.json  where other nodes said that they are, while Raft's configuration says otherwise
//	DATA/gateways.json  when each gateway was last heard (package contact); it may be missing
//	DATA/freed        log index up to which deletions of packs have been carried out
//	DATA/keys/        data keys, wrapped, of a node that encrypts (package keys)
//	DATA/packs/       wire packs (package packs)
//	DATA/replica/     the local copy of groups and the state of disks (package replica)
//	DATA/cache/       ranges of objects of the bucket, where store packs are kept in one (package bucket)
//
// # Who decides what
//
// The leader answers calls that change or list metadata; others answer rpc.ErrNotLeader with its address. Any node
// takes packs, and reads points or passes the read on to a replica that has them. The FSM (package meta) decides; the
// leader only saves work by looking first. Retention, release of wire packs and deletion are the leader's
// housekeeping, in one round each second for all groups.
//
// # Store packs in a bucket
//
// With Options.Bucket content goes from the nodes into objects of one bucket, once for the whole cluster (package replica,
// docs/decisions/bucket.md). The State lists the objects. The leader alone deletes: what all nodes that follow a group have
// confirmed that they need no more, and, banned first, what was stored and never agreed on.
//
// # Deletion of wire packs
//
// Wire packs are deleted everywhere by one Raft entry, which only names packs that no point needs. A node carries deletions
// out in log order and says with each acknowledgement up to which index it has; a commit whose acknowledgements are
// older than the last deletion is asked for again. So a pack that is put while an old copy of it is being deleted is
// never counted on wrongly.
//
// The content of old points is not in these, but in store packs. Each node deletes one of those by itself when no kept point needs
// a block of it (package replica).
package raftstore
