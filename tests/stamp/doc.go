// Package stamp checks whether a volume, or several volumes of one group, hold the state after a
// prefix of their writes.
//
// A workload fills volumes with stamped blocks. Each 4 KiB block records the write that produced
// it, its volume and block number, and a checksum. A History records when each write was submitted
// and when it was acknowledged. After a crash, the test reads the volumes, and Check compares their
// content with the history.
//
// The test knows only a partial order of the writes. A write submitted after another was
// acknowledged comes later in the log, but concurrent writes can be in either order. Check
// therefore asks whether some prefix of some permitted order produces exactly the content that was
// found. For stamped writes the check is exact: it accepts every such state and no other. It uses
// these rules:
//
//   - A block that carries the stamp of write w was last written by w. So w is in the prefix, and every other write to
//     that block that is in the prefix comes before w.
//   - A write that was acknowledged before some write of the prefix was submitted is in the prefix as well.
//   - So is every write that had to survive: after a process crash, all acknowledged writes; after a power loss,
//     those covered by a later acknowledged flush or by their own FUA flag.
//
// The writes that these rules require form the smallest possible prefix; a larger one would only
// add constraints. A valid order exists if the "comes before" constraints have no cycle, which a
// topological sort decides.
//
// Zeroed ranges carry no stamp, so a zero block does not identify the request that zeroed it. For
// these blocks the check is sound but not exact: it rejects a zero block only if neither a zeroing
// request nor the initial content can explain it.
package stamp
