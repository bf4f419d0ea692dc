// Package reverter returns volumes to their state at a recovery point. It writes the old content as
// new writes, so history stays linear, and later points, clones and standby disks need no special
// handling.
//
// Hosts cannot attach the volumes during these steps:
//
//  1. The present state is committed as a named point.
//  2. The differences are fetched into a file, the patch, and checked against the point's state hash. Up to here, a failure
//     changes nothing.
//  3. A span of the write log (intercept.Span) begins, and the record is stored. From here on the revert can only be finished.
//     After a crash that happens from the patch, without the provider.
//  4. The patch is applied, and the span's end is stored in the record. Hosts may attach again.
//  5. The span is committed as one point, so no point or standby disk ever holds part of a revert.
//
// A revert that discards unsent writes replaces step 1: it begins the span at once, at the last
// commit. The backlog and the revert then form one epoch, in which the overwritten data does not
// appear.
//
// The record and the patch are in the group's directory, and move with it when a restore sets it
// aside. docs/dev/formats/write-log.md specifies them. A Reverter owns both files, and the
// goroutine that finishes a revert after a restart.
package reverter
