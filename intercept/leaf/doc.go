// Package leaf defines the two hashes with which gateways and the provider verify content. A leaf is a 64-bit hash of
// one 4 KiB block of a volume. A state hash is a 128-bit hash of a whole volume that is cheap to update incrementally.
//
// The state hash of a volume is the sum, modulo 2^128, of one term for each block that is not all zeroes. It therefore
// does not depend on the order of changes, changing a block costs two terms, and an empty volume of any size has the
// state hash 0. Neither hash is cryptographic: they detect corruption and divergence, not deliberate tampering.
package leaf
