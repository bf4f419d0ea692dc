// Package disk keeps standby disks, the disks of destination VMs, up to date with the recovery
// points of a volume.
//
// A disk holds exactly one point. A small state file, the sidecar, records which one: either `clean
// N`, or `applying N→M` with the list of blocks being rewritten. The list is durable before the
// first block is written, so recovery from a crash simply rewrites all listed blocks from point M.
// The sidecar of a raw file is stored next to it. Other sidecars are in the node's directory.
// docs/dev/formats/store.md specifies the format.
//
// Before a disk is written, the blocks that will change are read, and their hashes (leaves) are
// compared with the point that the disk should hold. A difference means that another program has
// written to the disk. The disk's Policy decides what happens then.
//
// A block without a good copy is written as poison and listed in the sidecar, until Disk.Refill can
// read it.
//
// A raw file or a device also serves as an uncompressed copy of the volume, which the node reads
// with Disk.Peek.
//
// Disk makes the decisions, in the state machine Disk.follow. Its components do the work: copier
// reads and writes blocks, watch detects other writers, records manages the state files, and
// statusHolder holds the Status. The disks of a node share a Scheduler, which schedules their I/O.
package disk
