// Package writeback paces the writes of a node that shares a disk with a gateway's write log.
//
// A host's flush waits for everything that was submitted to the disk before it. Without pacing, a
// node submits a whole pack, or all changes of a recovery point, with one sync. A Pacer submits
// them in small steps while they are written, and pauses after each step, so that flushes can pass
// in between.
//
// Pacing only starts writeback. It never waits for it, because that would consume the errors that
// the next sync must report.
package writeback
