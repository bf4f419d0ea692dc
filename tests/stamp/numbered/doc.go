// Package numbered checks that the copies of a machine's disks are from one moment, without a
// record of what was written.
//
// A Writer makes the writes 1, 2, 3, … in turn to its disks, each after the one before has
// returned. The place and the content of every write follow from its number. Check therefore needs
// only the disks: it finds the highest number, and compares every place with what it must hold
// after exactly that many writes. The writer can run in a guest, and the checker outside.
package numbered
