// Command notices prints the licences and notices of everything that a Go binary contains: its own
// module, the modules that it links, Go's runtime and standard library, and embedded third-party
// files.
//
//	notices BINARY
//
// Run it in the source tree from which the binary was built. It fails if a component has no licence
// file, or if the binary has other versions than the tree. The output is reproducible.
//
// A module can contain code under several licences, so the command searches every directory from
// each linked package up to the root of its module. An embedded file vendor/NAME-* is a third-party
// file, and needs its licence in vendor/NAME-LICENSE.txt.
package main
