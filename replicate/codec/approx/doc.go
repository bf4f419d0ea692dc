// Package approx encodes the corrections that turn approximate copies into the wanted content.
//
// When a program is rebuilt, its code and data move, and every address that refers to them changes.
// The new program is a series of copies from the old one with many wrong words. A correction adds a
// difference to a little-endian word of four bytes. The model predicts both the places and the
// differences: it reads each word as a relative and as an absolute address, and looks up how far
// the content at that address has moved. It learns those moves from the copies and from earlier
// corrections, so it needs no knowledge of file formats or instruction sets.
//
// The model is part of the pack format. Any change to its predictions needs a new frame type.
//
// # Rebuilt programs are sent as approximate copies
//
// In a rebuilt program, an address changes every few dozen bytes. Exact copies then cost a token
// and a nearly random literal for each address. Weir instead extends the copies
// (replicate/codec/approximate.go) across such mismatches and sends the differences, as bsdiff
// does.
//
// Cost: The gateway runs the model twice and each node runs it once, and packaging a rebuilt
// program takes about three times as long. balanced therefore uses approximate copies only in
// epochs below about 128 MiB, or while the link is the bottleneck. fast never uses them.
//
// Limits:
//
//   - Approximate copies are tried only near signs of a program (replicate/codec/programs.go). Used on everything, they made
//     appended logs and a rewritten table a fifth larger, and took up to seven times as long for database pages.
//   - Only x86 code has been measured. Instruction sets that pack addresses into bit fields will gain less.
//   - Code that the compiler has reordered gains less, and LLVM bitcode, which is not aligned to bytes, gains little.
//   - A downloaded package file is compressed with xz or zstd, and is sent at its full size if the host stores it on the volume.
package approx
