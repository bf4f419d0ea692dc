// Package revert makes volumes what they were at a recovery point. The old content is written as new writes, so history stays one
// line, and later points, clones and standby disks need nothing special.
//
// The steps, while hosts are kept out of the volumes:
//
//  1. The present state is committed as a named point.
//  2. What differs is fetched into a file, the patch, and shown to lead to the point's state hash. Up to here a failure changes nothing.
//  3. A span of the write log is begun (intercept.Span), and the record is stored. From here on the revert is only finished: after a
//     crash from the patch, without the provider.
//  4. The patch is written, and the span's end is stored in the record. Hosts may attach again.
//  5. The span is committed as one point: no point, and so no standby disk, holds a part of a revert.
//
// Record and patch lie in the group's folder, and go with it when a restore puts that aside; docs/format-write-log.md specifies them.
// A Reverter owns both files, and the goroutine that finishes a revert after a restart.
package revert
