// Package deflate reproduces the output of zlib byte for byte, so that zlib-compressed data can be
// sent uncompressed and be recompressed by the receiver. Such data includes Git objects and much of
// zip, docx and png files.
//
// The package follows the algorithm of zlib 1.2.x and 1.3.x at levels 1 to 9, with a window of 32
// KiB, memory level 8 and the default strategy. It uses hash chains of three bytes, greedy (levels
// 1 to 3) or lazy (4 to 9) matching, and blocks of 16,383 symbols, each stored, fixed or dynamic,
// whichever is shortest. The output is part of the wire format and must never change. Callers
// compare it with the original stream before relying on it; streams from other compressors simply
// differ.
//
// A Compressor handles whole streams. The other types handle slices. A slice is any part of a
// stream, including streams from gzip and zip, which find the same matches as zlib but end their
// blocks elsewhere. A Reader parses a slice. A Rebuilder computes a recipe for it, and rebuilds the
// slice from the recipe and the uncompressed content. The recipe holds everything that cannot be
// derived from the content: block boundaries, the headers of partial blocks, and mispredicted
// symbols.
//
// # Deflate streams are sent as their uncompressed content
//
// Git objects often contain data that is already on the volume. Sent in compressed form, they would
// make up most of the bytes of the wire workload. A zlib stream is therefore encoded as its
// uncompressed content, provided that compressing this content reproduces exactly the same bytes.
// Weir has its own compressor for this, because the compressor's output is part of the format.
//
// # Gzip and zip files are sent as slices
//
// Sent as they are, rotated logs and archives would make up four fifths of the bytes of the night
// workload (docs/dev/benchmarks.md). Their deflate streams are long, and are split across extents,
// pieces and epochs. Each chunk therefore carries a self-contained slice of the stream, and nodes
// keep no state between slices. A slice lists the places where the stream differs from what zlib
// would have produced, so Weir does not have to imitate any other compressor.
//
// Cost: The gateway compresses the content twice and each node compresses it once, at about the
// speed of gzip. balanced therefore limits slices to 64 MiB of content per epoch. It allows 1 GiB
// while the link is the bottleneck, and none while packaging is the bottleneck.
//
// Limits: The uncompressed content must have been in the group at the previous recovery point. The
// following are sent at their full size:
//
//   - a downloaded archive whose files are unpacked in the same epoch or later, because a piece cannot copy from another piece,
//     and a copy cannot read inside a stream;
//   - the output of a pipeline such as pg_dump | gzip, and the changed part of a compressed document;
//   - streams whose compressor chose different matches than zlib;
//   - the rest of a stream after a restart, or after an epoch in which packaging was the bottleneck.
package deflate
