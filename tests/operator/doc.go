// Package operator has the random-operator test. It drives two gateways and a provider node through
// the API with random sequences of changing commands, while hosts write. Commands may be invalid,
// run two at a time, be interrupted, or meet a daemon that is killed or a node that is nearly full.
//
// After each step, a model compares what the sites hold with what they held before, and checks
// these rules:
//
//   - Every command ends, unless a full quota or node holds it up or it waits for an operator.
//   - A command that is refused has changed nothing.
//   - No acknowledged write, volume or snapshot is gone or changed, unless a command names it.
//   - A locked point stays, with its name, until its lock is shortened at the node.
//   - A command that succeeds has done what it says. For example, the disks of a cutover hold every acknowledged write.
//   - A host that never logged out is refused, or finds no older content than it has cached.
//   - At most one site accepts a group's writes.
//   - If the status of either site is ok, a failover would yield every volume with its content.
//
// The commands are those that change volumes, groups, snapshots, schedules, locks, quotas, standby
// disks and clones, or move a group between sites. Cluster membership, users and alerts have their
// own tests.
//
// The model does not predict whether a command succeeds. Any subsequence of a sequence is therefore
// valid too, so a failing sequence is shrunk by replaying parts of it. The result is printed as
// command lines.
//
// For a long run, pass the number of steps:
//
//	go run ./tests/runner -full ./tests/operator -- -steps=10000
package operator
