// Package meta is the state that the provider cluster replicates with Raft: its nodes, its groups,
// the gateway that may commit to each group, the recovery points and the standby disks. It is a
// pure state machine: the same commands in the same order produce the same State on every node,
// without using a clock, disk, network or randomness.
//
// The leader proposes a Command, the Raft log carries its canonical encoding, and every node
// applies it. Raft snapshots are deterministic: the same State always encodes to the same bytes.
// docs/dev/formats/meta.md specifies both encodings.
//
// Errors wrap the sentinels of package rpc, so that they keep their meaning when they are sent to a
// remote caller.
//
// # Adding to the state
//
// Never extend an existing command or snapshot record: during an upgrade, older builds apply the
// same log and reject bytes that they do not know. Instead, add a new Kind, and a new record that
// is written only when it has content. Both belong to a new feature level (members.Level), which
// the leader checks before it proposes the command. CONTRIBUTING.md lists the steps.
package meta
