// Package blockref implements the deduplication protocol. A gateway finds out which blocks the
// provider already stores, and sends a pack without them. The provider is said to lend those
// blocks, and the pack to borrow them. docs/dev/formats/lending.md specifies the protocol, and the
// Lending service of replicate/rpc carries it.
//
// The gateway queries by leaves, which are 64-bit block hashes and serve only to find candidates.
// Correctness rests on the SHA-256 that names the pack, and on a proof over the content itself,
// keyed by the cluster and a challenge from the node. A caller that lacks the content therefore
// cannot borrow it by guessing a hash, and content that has changed in the meantime is detected.
// The provider reassembles the pack before acknowledging it, and stores it like any other pack.
package blockref
