// Package checkpoint stores the state that a group needs before it can replay its write log: the
// position of the first record that is not yet in the base, the volume table at that position, the
// places where earlier recoveries cut the log, the record of which recovery point is committed, and
// the list of the files that must exist.
//
// The checkpoint file has two slots that are written alternately. The valid slot with the higher
// generation is the current one, so a write that is torn by a crash leaves the previous state in
// effect. A backup file holds a copy of the current slot, which replaces a damaged one.
// docs/dev/formats/write-log.md is the specification.
package checkpoint
