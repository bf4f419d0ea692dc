// Package codec turns the changes of an epoch into packs and back.
//
// The Encoder compares the new content of what was written with the old, classifies each change, and writes tokens:
// runs of literals and copies. A copy comes from the same address, from earlier content of the group that the index
// finds, or from what the epoch made before; a deflate stream travels as what it contains. What has been encoded is decoded
// again and compared before it counts. Decode is the other side: from the packs and the previous point to the changed
// ranges. docs/format-pack.md specifies the bytes.
//
// An epoch is cut into pieces (pieces.go). A job encodes one, on a Crew and beside others; the collector (epoch.go) takes their packs and
// lessons in order. Only it and Accept change the Encoder.
//
// What becomes of a changed block is decided in job.blocksOf (choose.go), from the class that look (granularity.go) gives it.
//
// Two searches improve on the matcher where there is time: for rows that have moved (rows.go), and for gzip and zip files of known
// content (findstreams.go).
//
// A new encoding is an op in format.go, a search that yields matches for it (matcher.go, lookup.go and unpack.go are the
// present ones), and its case in frameWriter.copy and decoder.apply.
package codec
