// Package meta is the provider cluster's agreed state: which nodes there are, which groups, who may commit to them,
// which points exist and which disks follow. It is a pure state machine: the same commands in the same order give the
// same State on every node, without clock, disk, network or randomness.
//
// A Command is proposed by the leader, travels through the Raft log in its canonical encoding, and is applied on every
// node. Snapshots are exact: the same State always encodes to the same bytes. docs/format-meta.md specifies both.
//
// The errors are those of package rpc, which owns them, so that they keep their meaning on the way to the caller.
//
// # Adding to the state
//
// Never extend an existing command or snapshot record: during an upgrade older builds apply the same log, and refuse bytes that they
// do not know. Add a new Kind, and a record that is written only when there is something to say. Both belong to a new level
// (members.Level), which the leader requires before it proposes. CONTRIBUTING.md has the steps.
package meta
