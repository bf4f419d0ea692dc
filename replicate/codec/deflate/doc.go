// Package deflate reproduces the output of zlib byte for byte, so that zlib-compressed data can be sent uncompressed and
// be recompressed by the receiver. Such data includes Git objects and much of zip, docx and png files.
//
// The package follows the algorithm of zlib 1.2.x and 1.3.x at levels 1 to 9, with a window of 32 KiB, memory level 8 and
// the default strategy. It uses hash chains of three bytes, greedy (levels 1 to 3) or lazy (4 to 9) matching, and blocks
// of 16,383 symbols, each stored, fixed or dynamic, whichever is shortest. The output is part of the wire format and must
// never change. Callers compare it with the original stream before relying on it; streams from other compressors simply
// differ.
//
// A Compressor handles whole streams. The other types handle slices. A slice is any part of a stream, including streams
// from gzip and zip, which find the same matches as zlib but end their blocks elsewhere. A Reader parses a slice. A Rebuilder
// computes a recipe for it, and rebuilds the slice from the recipe and the uncompressed content. The recipe holds
// everything that cannot be derived from the content: block boundaries, the headers of partial blocks, and mispredicted
// symbols.
package deflate
