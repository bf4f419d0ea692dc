// Package vmrestore writes a recovery point into the images of a libvirt domain that is shut off. A
// restore and a failback both use it.
//
// Sync has these steps:
//
//  1. The disks of the point are matched with those of the domain by their IDs (match.go), and get the point's names (names.go). A disk
//     whose image is missing or damaged gets a new one (examine.go, placement.go), and so does a template that differs (template.go).
//  2. Each image is compared with the point. Lost blocks, free space and the images of other domains are checked. Up to here, nothing
//     is changed.
//  3. The domain is defined with the disks of the point, and with the guard: each source names a file that does not exist. The
//     VM then cannot start, even after a reboot without Weir.
//  4. The images are resized and written through a vm.DiskServer, so they keep their format, encryption, snapshots and backing files.
//
// Step 2 reads only the changes between two points if the images are known to hold the other one:
// after an earlier Sync, or after a round (baseline.go). For a running VM, Prefetch gets these
// blocks, and Halt stops it so that its last round is incremental.
//
// Release removes the guard. The package keeps no other durable state, so each function can be
// repeated after a crash, also with another point. The caller pins the points, and runs only one
// function at a time for a domain. docs/dev/formats/restore.md specifies the guard.
package vmrestore
