// Package signature lets a gateway find the parts of an overwritten block that its new data still
// contains, without having that block. The provider sends a weak rolling hash and a strong hash of
// each grain, as in rsync. docs/dev/formats/local-copy.md specifies them.
//
// A false match yields a pack that fails its digest at the provider, which then asks for a resync.
// It cannot yield wrong data.
package signature
