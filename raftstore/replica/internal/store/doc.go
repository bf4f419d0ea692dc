// Package store holds a node's snapshot index and store packs, and reads volumes through them. It
// also checks at startup that the two match, and rebuilds a lost index. The other packages of the
// replica build on it.
//
// A block is 4 KiB of a volume, and its leaf is the hash of its content. A slot is 16 consecutive
// blocks. An index entry gives the leaves and locations of a slot from some point on. A location
// names a frame, which is a compressed run of blocks in a store pack. A block is live while an
// entry refers to it, and dead afterwards.
//
// A View may also read from a standby disk, whose blocks it verifies by their keyed leaves. See
// Standby.
package store
