// Package site tests Weir against the ordinary changes of a site.
//
// TestChangingSite runs the real binary on two source hosts and a standby host. Each has a private
// libvirt daemon, and a private udevd watches the test's loop devices. A model records every state
// of each VM's disks and firmware without asking Weir. Each seeded sequence is a subtest with its
// own cluster and VMs, and can be repeated alone. It mixes two kinds of step.
//
// An operation is a task of the VM's administrator, such as a snapshot, a migration, a new disk or
// a restore. Rounds begin at random moments, and Weir, libvirtd and QEMU are killed in between. The
// test checks that:
//
//   - every recovery point equals a recorded state, and the points are in the order of their states;
//   - a requested point is not older than its request;
//   - every command succeeds, after weir protect pause if the manual lists the command;
//   - protection resumes by itself, or gives a reason while the VM is on a host without a running gateway, is off for an unclear
//     reason, or is off with a disk that only QEMU can read;
//   - a half-restored VM does not start, and the printed command undoes a restore.
//
// A round trip begins by creating, renaming, migrating or retiring VMs. The plan was drafted for
// the first VM, and is never edited. As soon as the status is ok, one or both hosts are lost and
// the printed advice is followed, or a selection of VMs is moved or failed over by force. The VMs
// are then brought home, together or in two parts. Disks, firmware and power states change at each
// step, and daemons are killed. Once the failback has begun, only the advice that Weir prints moves
// it on. The test checks that:
//
//   - the standby host has exactly the lost or selected VMs, each on its own bridges, and the others stay protected at home;
//   - a failover starts the VMs that ran until shortly before it, and no template; a move keeps every write and each power state;
//   - at each site, the VM has exactly the model's disks, with their contents, names and serial numbers, and the model's firmware;
//   - at home, each disk is in its own image, the rest of the definition is unchanged, and the VM runs only if it ran before;
//   - the images of excluded and removed disks are unchanged, and unsent writes can still be read;
//   - the plan becomes ready again.
//
// The subtest volumes adds a gateway with attached volumes to the plan: shared and exclusive ones
// with CHAP, one on an adopted disk, and one for NBD. As root, the gateway's data disk is 80 %
// full. Once the plan is ready, the gateway or the whole site is lost, or the volumes are moved, or
// served by force at their newest or an earlier point. Sizes, secrets and settings change at both
// sites. Each daemon is killed at each stage of the failback in turn. The test checks that:
//
//   - at each site, QEMU and libiscsi find the model's content, identifiers and settings, and no acknowledged write is lost on the way home;
//   - a client without the secret, which tries all the time, never attaches a volume, and a replaced secret does not work again;
//   - afterwards the adopted disk and the standby disks follow the volumes, and the standby gateway has kept nothing.
//
// In the subtest accidents, an operator starts, fails over and takes over a VM without regard to
// where it runs. Any command may be refused. The test checks that:
//
//   - at most one copy of the machine runs without an alert, as long as its gateway at home is running;
//   - while the node's status is ok, the loss of the source site is recoverable with no more than the stated loss;
//   - no command removes a machine that a held failback needs.
//
// Each of the remaining subtests is a scenario, which takes a site of its own through one situation
// with the same checks. In first-sync-and-damage, the gateway is lost while a volume is in its
// first sync and a standby file is damaged.
//
// The guests have no operating system. Their writes are monitor commands to their disk devices,
// which are suspended for the whole of a command that stops the VM's processors or libvirtd. The
// test pauses a VM or powers it off in place of a shutdown. A lost host is one whose gateway is
// killed. Without root, the VMs have no block devices and no network interfaces.
//
// The flags are in main_test.go. For example, these commands run 100 round trips with four seeds
// side by side, and 1,000 operations with the programs of Debian 13:
//
//	go run ./tests/runner -full -race=false -count 4 -run ChangingSite ./tests/site -- -round-trips 25 -operations 0 -accidents 0 -volume-trips 0
//	go test ./tests/site -run ChangingSite -v -timeout 0 -operations 1000 -root "$PWD/build/next-clients/root"
package site
