// Package scrub finds stored blocks that cannot be read, and repairs them. The correct content
// comes from the sources of store.View.Salvage, from a gateway, or from a standby disk that is
// about to be overwritten. It is accepted only if it matches the leaf in the index, and for a
// locked group also the digest.
package scrub
