// Package scrub finds stored blocks that cannot be read, and repairs them. The correct content comes from the sources of
// store.Store.Salvage, from another replica, or from the caller. It is accepted only if it matches the leaf in the index.
package scrub
