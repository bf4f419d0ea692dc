// Package packs stores content-addressed packs in a local directory. It holds a node's wire packs
// from their arrival until the replicas have ingested them, and interprets only bulk packs, to
// verify them. The subpackage storepack holds the node's own long-term copy of volume content.
//
//	DIR/tmp/          files being written; emptied at Open
//	DIR/ab/01abcd…    a large pack: the directory is the first byte of its digest, the file name is its ID
//	DIR/landing/      small packs: segments of the landing log
//
// A file is renamed into place only after its content is on stable storage, so a file with a pack's
// name is either the complete pack or damaged. Small packs that are stored concurrently, even for
// different groups, share one write and one fdatasync of the landing log. A log segment is recycled
// when its last pack has been deleted. docs/dev/formats/store.md, section 1, specifies the format.
//
// # Small packs share a log
//
// Storing each pack in its own file costs two syncs per pack, which limits the commit rate. Small
// packs of all groups are therefore appended to one landing log (docs/dev/formats/store.md), where
// they share syncs. Batching needs no timer, because the next batch accumulates while the disk is
// busy with the current one. The log reuses its files, so most syncs write no file system metadata.
package packs
