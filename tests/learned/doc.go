// Command learned generates replicate/codec/tight/learned.bin, the data that primes the compression
// model for short packs. Its source, the recipe, is learned.txt in the same directory, which holds
// the columns of small frames as text. The table is part of the pack format
// (docs/dev/formats/pack.md, 2.10), so the output is deterministic, and the recipe of a format in
// use must not change.
//
// With -record, the command instead makes changes on new ext4 and XFS file systems and prints the
// resulting frames as a recipe for a future format. This needs root and loop devices.
package main
