// Package storepack stores a node's own copy of volume content in append-only files called store
// packs. A pack consists of frames, each with up to 16 neighbouring changed blocks of one volume at
// one recovery point. docs/dev/formats/store.md specifies the format.
//
// A frame holds whole blocks or deltas, compressed together if that saves space, and records their
// volume, point, addresses, hashes (leaves) and classes. The snapshot index, which locates blocks
// in frames, can therefore be rebuilt from the packs.
//
// Store packs are local to the node and are identified by number. The active pack grows up to
// pack.MaxBytes and is never written again after that. Points of many groups share a pack and an
// fdatasync.
//
// A linked pack is a bulk pack that a gateway has built, added with a hard link. It is never
// written. The name of its file gives the volume and the point of its frames.
//
// A Reference gives blocks of a frame a further address, so that identical content is stored once.
// The references to a local pack are in a file beside it, and those to objects are in catalogues.
//
// A Summary, in another file beside the pack, repeats everything but the content of the blocks.
package storepack
