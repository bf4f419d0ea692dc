// Package administrator tests the protection of a VM against the ordinary work of the VM's administrator.
//
// TestRandomAdministrator runs the real binary beside two private libvirt daemons. It applies seeded sequences of operations, such as
// snapshots, reverts, migrations and restored images, to a VM that keeps writing. Rounds begin at random moments, and Weir, libvirtd and
// QEMU are killed in between. The test records every state of the guest's disks without asking Weir, and checks that:
//
//   - every recovery point equals one of these states, and the points are in the order of their states;
//   - a requested point is not older than its request;
//   - every command succeeds, after weir protect pause if the manual lists the command;
//   - protection resumes by itself, or gives a reason while the VM is on the other host, is off for an unclear reason, or is off
//     with a disk that only QEMU can read.
//
// The guest has no operating system. Its writes are monitor commands to its disk devices, and they are suspended for the whole of a
// command that stops the VM's processors or libvirtd.
//
// Each sequence is a subtest with its own VM and gateway, and can be repeated alone. The flags are:
//
//	-operations N   the number of operations in all sequences together
//	-only REGEXP    apply only the operations with a matching name
//	-unprotected    leave Weir out, which shows that the commands succeed and that the recorded states equal the images
//	-root DIR       use libvirt and QEMU from an unpacked distribution; this needs root
//
// For example, this uses the programs of Debian 13:
//
//	go test ./tests/administrator -v -timeout 0 -operations 1000 -root "$PWD/build/next-clients/root"
package administrator
