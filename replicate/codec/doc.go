// Package codec encodes the changes of an epoch as packs, and decodes them again.
// docs/dev/formats/pack.md specifies the format.
//
// The Encoder compares the new content of each written range with the old content, classifies the
// change, and writes tokens. A token is a run of literal bytes followed by a copy. The source of a
// copy is the old content at the same address, earlier content of the group found through an index,
// or content written earlier in the same epoch. A deflate stream is sent as its uncompressed
// content. Everything that is encoded is decoded again and verified before it is handed out. Decode
// rebuilds the changed ranges from the packs and the previous point.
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
// An epoch is split into pieces (pieces.go). Each piece is encoded by a job, and a WorkerPool runs
// the jobs in parallel. The collector (epoch.go) takes their packs and index updates in order. Only
// the collector and Accept modify the Encoder.
//
// classifyBlock (granularity.go) classifies each written block, and job.encodeRun (paths.go)
// selects the path for that class. The paths share one matcher, and differ in the work that they
// ask of it. The Effort of the epoch (effort.go) limits that work.
//
// When there is time, three further searches improve on the matcher's result: one for database rows
// that have moved (rows.go), one for gzip and zip files with known content (findstreams.go), and
// one for rebuilt programs (approximate.go).
//
// The index of earlier content can be saved and loaded (indexwriter.go, indexreader.go).
// docs/dev/formats/index.md specifies that file.
//
// To add an encoding, define an op in format.go, write a search that produces matches for it (see
// matcher.go, lookup.go and unpack.go), and handle the op in frameWriter.copy and decoder.apply.
//
// docs/dev/decisions/encodings.md gives the reasons, costs and limits of the searches and
// encodings.
package codec
