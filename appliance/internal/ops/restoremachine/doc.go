// Package restoremachine puts a protected machine back to a recovery point, on request at its own gateway. No call of the cluster
// leads here, so no other site can overwrite a machine.
//
// The restore of a VM has these steps:
//
//  1. The VM is stopped, and a round saves its state as the undo snapshot.
//  2. The record is stored, and the rounds are paused.
//  3. Package vmrestore compares the images, sets its guard, and writes them.
//  4. The record is marked as written, the guard is removed, and the request returns.
//  5. A round copies the restored disks, without sending them again or raising the ransomware alert. Then the record is removed.
//
// Until the guard is removed, the group's gate refuses the operations after which the restore could not be finished.
//
// A rescue system writes the disks of a server itself, so the gateway only names the undo snapshot and does step 5.
//
// A worker continues from the record after an interruption or a restart. It writes only to a VM that has the guard, or whose images are
// still those of the undo snapshot. The safety of a half-restored VM depends on the guard alone: if the record is lost, repeating the
// request finishes the restore. docs/formats/restore.md specifies the record.
package restoremachine
