// Package codec encodes the changes of an epoch as packs, and decodes them again. docs/formats/pack.md specifies the
// format.
//
// The Encoder compares the new content of each written range with the old content, classifies the change, and writes
// tokens. A token is a run of literal bytes followed by a copy. The source of a copy is the old content at the same
// address, earlier content of the group found through an index, or content written earlier in the same epoch. A deflate
// stream is sent as its uncompressed content. Everything that is encoded is decoded again and verified before it is
// handed out. Decode rebuilds the changed ranges from the packs and the previous point.
//
// # Terms
//
//   - A leaf block is an aligned 4 KiB block, and its leaf is its hash.
//   - Old content is a volume at the previous point. New content is the volume at the end of the epoch.
//   - A chunk is a contiguous changed range of one class. A segment is a run of chunks that share a pair of digests.
//   - A frame holds segments, with each kind of token field in its own compressed column. A pack holds frames.
//   - An epoch is encoded in two passes: first file-system metadata, then data.
//   - An origin is the source of a displaced copy: a volume and a distance from the target address.
//   - The results stream is the new content of the data chunks so far, which later chunks can copy from.
//   - Inner tokens produce content that is transformed, for example deflated, to give the bytes on the volume.
//   - A notice reports blocks that the host rewrote with the same content.
//
// # Structure
//
// An epoch is split into pieces (pieces.go). Each piece is encoded by a job, and a WorkerPool runs the jobs in parallel. The
// collector (epoch.go) takes their packs and index updates in order. Only the collector and Accept modify the Encoder.
//
// classifyBlock (granularity.go) classifies each written block, and job.encodeRun (paths.go) selects the path for that class. The paths
// share one matcher, and differ in the work that they ask of it. The Effort of the epoch (effort.go) limits that work.
//
// When there is time, three further searches improve on the matcher's result: one for database rows that have moved
// (rows.go), one for gzip and zip files with known content (findstreams.go), and one for rebuilt programs (approximate.go).
//
// The index of earlier content can be saved and loaded (indexwriter.go, indexreader.go). docs/formats/index.md specifies that file.
//
// To add an encoding, define an op in format.go, write a search that produces matches for it (see matcher.go, lookup.go
// and unpack.go), and handle the op in frameWriter.copy and decoder.apply.
//
// # Copies can refer to the same epoch
//
// An index finds copies in the previous recovery point. But in the wire workload (docs/benchmarks.md), half of the changed
// metadata blocks are identical to another block of the same epoch: their copy in the file system's journal. An epoch is decoded
// once and in order, so copies within an epoch create no dependency between epochs.
//
// Cost: The decoder keeps the last 16 MiB of its output in memory.
//
// # An epoch is packaged in pieces
//
// To use all cores, workers encode pieces (pieces.go) of 14 MiB against one index that does not change meanwhile. During a burst
// of writes, the next epoch (replicate/ahead.go) is sent while the previous one is being committed.
//
// Limits: A piece cannot copy from another piece. While the log is overflowing, epochs are sent strictly one after another.
//
// # The areas that change have a finer index
//
// From about 32 GiB on, the index misses most short copies. A second index (recent.go) has an entry for every 256 bytes of
// recently written content, and of the old content around scattered changes.
//
// Cost: It takes up to 8 MiB for each group. An epoch reads up to four times its size to fill it, and a full index is renewed so
// seldom that the reads stay below a sixteenth of the writes.
//
// Limits: It covers 512 MiB, is not saved, and is not used in a burst on a fast link. Short copies of content that has not
// changed recently are still missed.
//
// # Moved database rows are ordinary copies
//
// A finer search (rows.go) around each match from the index finds the rows that a vacuum has moved, or that a new page takes from
// the journal. This needs no addition to the format and no knowledge of any particular database.
//
// Limits: The saving is small for rows shorter than 16 bytes, for reordered rows, and for rebuilt database indexes.
//
// # XFS inodes are sent in the form that the XFS log uses
//
// XFS logs a changed inode in the machine's byte order. Tens of seconds later it writes the inode in place, in big-endian order
// and with a checksum. A search for copies finds nothing in common between the two forms. Weir therefore encodes the inode as a
// copy from the XFS log plus a transform. This reduced 11 MiB of inodes to 132 KiB on the link, instead of 627 KiB. The decoder
// needs no knowledge of the XFS log.
//
// # A small epoch is one short pack
//
// On a quiet server, most epochs consist of one inode and its journal entry. An ordinary pack adds about 75 bytes of overhead,
// and no general-purpose compressor can shrink a hundred bytes. A short pack omits the envelope and uses a pre-trained context
// model. Each of these two measures provides half of the saving.
//
// A CRC is linear, so the new checksum of an ext4 inode need not be sent. The checksums of jbd2 and XFS log records are sent,
// which takes 8 to 12 bytes per epoch. To omit them, the decoder would have to understand the journals, and that would save only
// 0.8 % of the wire workload on ext4.
//
// Limits: The model takes about one microsecond per byte, and is used for up to 4 KiB. Above that size, zstd is just as good.
//
// # Huffman-coded S2 fills the gap between S2 and zstd
//
// Weir is a static binary, which rules out cgo, and no Go library offers a trade-off between S2 and the fastest level of zstd. A
// column can therefore be stored as a split S2 block, which uses the library's assembly code for both the match search and the
// Huffman coding. It compresses text to 0.30 of its size, while an order-0 entropy coder alone reaches 0.55.
package codec
