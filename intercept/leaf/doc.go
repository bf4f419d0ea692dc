// Package leaf defines the two hashes with which gateways and the provider verify content. A leaf
// is a 64-bit hash of one 4 KiB block of a volume. A state hash is a 128-bit hash of a whole volume
// that is cheap to update incrementally.
//
// The state hash of a volume is the sum, modulo 2^128, of one term for each block that is not all
// zeroes. It therefore does not depend on the order of changes, changing a block costs two terms,
// and an empty volume of any size has the state hash 0. Leaves are computed with a secret Key, so
// that hosts and guests cannot construct blocks that look equal. Volumes of earlier releases have
// XXH3 until they are converted, and a Scheme says which function each block has. See
// docs/dev/decisions/keyed-leaves.md.
//
// # A hole in a file has no meaning
//
// Leaf tables are sparse, so that they cost nothing for the empty part of a volume. A page that the
// disk has lost looks like a hole, however, and so would claim that its blocks are empty or
// unchanged. Each leaf table (docs/dev/formats/write-log.md) therefore has an index of the pages
// that exist, and the checkpoint stores the length of that index. The checksums are per sector,
// because a crash can tear a page.
//
// One checksum of each table in the checkpoint would be simpler. But verifying it would mean
// reading 2 GiB for each TiB of content at every start, and a mismatch would not say which entries
// are wrong.
//
// Cost: A sync of a table also writes its header and the end of its index. While the log overflows,
// each destaged epoch needs one more checkpoint write. The pages of a table are not freed when
// their blocks are discarded, which keeps up to 0.2 % of the discarded space.
//
// Limits: A single page that reverts to an older version still has valid checksums.
package leaf
