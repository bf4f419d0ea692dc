// Package pack implements the container in which bulk data is sent and stored. A pack is an
// immutable, content-addressed file of at most MaxBytes, made of frames that can be read
// individually. docs/dev/formats/pack.md specifies the format.
//
// Wire packs carry an epoch's encoded changes from gateway to provider. Store packs contain the
// provider's own frames. Bulk packs carry new large data from the gateway in the frames of a store
// pack. This package does not parse the content of a frame.
package pack
