// Package restoremachine puts a protected machine back to a recovery point, on request at a gateway
// of its site. No call of the cluster leads here, so no other site can overwrite a machine.
//
// The restore of a VM has these steps:
//
//  1. If the VM's host is lost, the gateway takes the machine over. The point is pinned, and its blocks are fetched while the VM runs.
//     The VM is halted, a round saves its readable disks as the undo snapshot, and QEMU ends (stop.go).
//  2. The record is stored, the rounds are paused, and a mark in the cluster tells the other gateways of the site.
//  3. Package vmrestore compares the images where the undo snapshot differs from the point, sets its guard, and writes them.
//  4. The mark is removed, the record is stored as written, the guard is removed, and the request returns.
//  5. A round copies the written ranges, without sending them again or raising the ransomware alert. Then the record is removed.
//  6. After a quick restore, package protectservice compares the blocks that step 3 has skipped. The point stays pinned until they are found equal.
//
// Until the guard is removed, the group's gate refuses the operations after which the restore could
// not be finished.
//
// A rescue system writes the disks of a server itself, so the gateway only names the undo snapshot
// and does step 5.
//
// A worker continues from the record after an interruption or a restart. It writes only to a VM
// that has the guard, or whose images are still those of the undo snapshot. The safety of a
// half-restored VM depends on the guard alone: if the record is lost, repeating the request
// finishes the restore. A worker always compares the images in full. docs/dev/formats/restore.md
// specifies the record.
package restoremachine
